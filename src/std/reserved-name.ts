/** Case-insensitive, as host names and access rules are. */
const RESERVED_NAME = /^(?:public|private)-.*--/is

/** Whether `sharing.enabled` reserves this endpoint id or host label for accounts. */
export function isReservedName(name: string): boolean {
  return RESERVED_NAME.test(name)
}
