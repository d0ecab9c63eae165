/** Controls other than tab and line feed, separators of lines, and overrides of direction. */
const CONTROLS = /[^\P{Cc}\t\n]|[\u2028-\u202e\u2066-\u2069]/gu

/**
 * Text that cannot steer a terminal. The escapes are those of JSON and of YAML's double quotes,
 * so such a document keeps its value.
 */
export function escapeControls(text: string): string {
  return text.replace(CONTROLS, (sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
