/** Constants and offsets from <mach-o/loader.h>, for 64-bit little-endian files. */
const MAGIC = 0xfe_ed_fa_cf
const HEADER = { commandCount: 16, commandBytes: 20, end: 32 }
const SYMTAB = { type: 0x2, stringsAt: 16, stringBytes: 20 }
const SEGMENT = { type: 0x19, name: 8, fileAt: 40, fileBytes: 48 }
const SIGNATURE = { type: 0x1d, dataAt: 8, dataBytes: 12 }

/** The code signature starts at a multiple of this many bytes. */
const ALIGNMENT = 16

/**
 * Returns a copy of a macOS executable without its code signature, like
 * `codesign --remove-signature` on a Mac. The signature consists of a load command and of data at
 * the end of the __LINKEDIT segment, which is also the end of the file.
 */
export function withoutSignature(executable: Buffer): Buffer {
  if (executable.readUInt32LE(0) !== MAGIC) throw new Error('not a 64-bit Mach-O file')
  const file = Buffer.from(executable)
  const commands = loadCommands(file)
  const signature = commands.find((command) => typeOf(command) === SIGNATURE.type)
  if (signature === undefined) return file
  const dataAt = signature.readUInt32LE(SIGNATURE.dataAt)
  const linkEdit = commands.find(isLinkEdit)
  const isLast = dataAt + signature.readUInt32LE(SIGNATURE.dataBytes) === file.length
  if (linkEdit === undefined || !isLast) throw new Error('the signature is not at the end of __LINKEDIT')
  const end = endWithoutPadding(commands, dataAt)
  const fileBytes = BigInt(end) - linkEdit.readBigUInt64LE(SEGMENT.fileAt)
  linkEdit.writeBigUInt64LE(fileBytes, SEGMENT.fileBytes)
  const kept = Buffer.concat(commands.filter((command) => command !== signature))
  file.fill(0, HEADER.end, HEADER.end + kept.length + signature.length).set(kept, HEADER.end)
  file.writeUInt32LE(commands.length - 1, HEADER.commandCount)
  file.writeUInt32LE(kept.length, HEADER.commandBytes)
  return file.subarray(0, end)
}

/** Returns the load commands as views into the file. Each starts with its type and length. */
function loadCommands(file: Buffer): Buffer[] {
  let at = HEADER.end
  return Array.from({ length: file.readUInt32LE(HEADER.commandCount) }, () => {
    const command = file.subarray(at, at + file.readUInt32LE(at + 4))
    at += command.length
    return command
  })
}

function typeOf(command: Buffer): number {
  return command.readUInt32LE(0)
}

function isLinkEdit(command: Buffer): boolean {
  const name = command.toString('latin1', SEGMENT.name)
  return typeOf(command) === SEGMENT.type && name.startsWith('__LINKEDIT\0')
}

/**
 * Finds the end of the data before the signature's alignment padding. An unsigned file ends with
 * the symbol string table.
 */
function endWithoutPadding(commands: readonly Buffer[], signatureAt: number): number {
  const symbols = commands.find((command) => typeOf(command) === SYMTAB.type)
  if (symbols === undefined) return signatureAt
  const end = symbols.readUInt32LE(SYMTAB.stringsAt) + symbols.readUInt32LE(SYMTAB.stringBytes)
  return signatureAt - end < ALIGNMENT ? end : signatureAt
}
