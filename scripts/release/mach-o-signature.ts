/** Constants and offsets from <mach-o/loader.h>, for 64-bit little-endian files. */
const MAGIC = 0xfe_ed_fa_cf
const HEADER = { commandCount: 16, commandBytes: 20, end: 32 }
const SYMTAB = { type: 0x2, stringsOffset: 16, stringBytes: 20 }
const SEGMENT = { type: 0x19, name: 8, fileOffset: 40, fileBytes: 48 }
const SIGNATURE = { type: 0x1d, dataOffset: 8, dataBytes: 12 }

/** The code signature starts at a multiple of this many bytes. */
const ALIGNMENT = 16

/**
 * Returns a copy of a macOS executable without its code signature, like
 * `codesign --remove-signature` on a Mac. The signature consists of a load command and of data at
 * the end of the __LINKEDIT segment, which is also the end of the file.
 */
export function removeSignature(executable: Buffer): Buffer {
  if (executable.readUInt32LE(0) !== MAGIC) throw new Error('not a 64-bit Mach-O file')
  const file = Buffer.from(executable)
  const commands = readLoadCommands(file)
  const signature = commands.find((command) => getCommandType(command) === SIGNATURE.type)
  if (signature === undefined) return file
  const dataOffset = signature.readUInt32LE(SIGNATURE.dataOffset)
  const linkEdit = commands.find(isLinkEdit)
  const isSignatureAtEndOfFile =
    dataOffset + signature.readUInt32LE(SIGNATURE.dataBytes) === file.length
  if (linkEdit === undefined || !isSignatureAtEndOfFile)
    throw new Error('the signature is not at the end of __LINKEDIT')
  const end = findUnpaddedEnd(commands, dataOffset)
  const fileBytes = BigInt(end) - linkEdit.readBigUInt64LE(SEGMENT.fileOffset)
  linkEdit.writeBigUInt64LE(fileBytes, SEGMENT.fileBytes)
  const remainingCommands = Buffer.concat(commands.filter((command) => command !== signature))
  file
    .fill(0, HEADER.end, HEADER.end + remainingCommands.length + signature.length)
    .set(remainingCommands, HEADER.end)
  file.writeUInt32LE(commands.length - 1, HEADER.commandCount)
  file.writeUInt32LE(remainingCommands.length, HEADER.commandBytes)
  return file.subarray(0, end)
}

/** Returns the load commands as views into the file. Each starts with its type and length. */
function readLoadCommands(file: Buffer): Buffer[] {
  let offset = HEADER.end
  return Array.from({ length: file.readUInt32LE(HEADER.commandCount) }, () => {
    const command = file.subarray(offset, offset + file.readUInt32LE(offset + 4))
    offset += command.length
    return command
  })
}

function getCommandType(command: Buffer): number {
  return command.readUInt32LE(0)
}

function isLinkEdit(command: Buffer): boolean {
  const name = command.toString('latin1', SEGMENT.name)
  return getCommandType(command) === SEGMENT.type && name.startsWith('__LINKEDIT\0')
}

/**
 * Finds the end of the data before the signature's alignment padding. An unsigned file ends with
 * the symbol string table.
 */
function findUnpaddedEnd(commands: readonly Buffer[], signatureOffset: number): number {
  const symbols = commands.find((command) => getCommandType(command) === SYMTAB.type)
  if (symbols === undefined) return signatureOffset
  const end = symbols.readUInt32LE(SYMTAB.stringsOffset) + symbols.readUInt32LE(SYMTAB.stringBytes)
  return signatureOffset - end < ALIGNMENT ? end : signatureOffset
}
