/**
 * Converts a key to its YAML name. All names of a setting are derived from its key in the code:
 *
 *     key in the code   YAML          flag                   in messages
 *     bindAddr          bind_addr     --proxy.bind-addr      bind addr
 */
export function yamlName(key: string): string {
  return key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}

/** The type-level equivalent of `yamlName`. */
export type YamlName<Key> = Key extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `_${Lowercase<First>}`}${YamlName<Rest>}`
  : ''

/**
 * Converts a YAML path to a flag name without leading dashes: `['proxy', 'bind_addr']` →
 * `proxy.bind-addr`.
 */
export function flagName(path: readonly string[]): string {
  return path.join('.').replaceAll('_', '-')
}

/**
 * Converts a YAML name to the form used in messages, as in the Go Piko: `bind_addr` → `bind addr`.
 */
export function toDisplayName(name: string): string {
  return name.replaceAll('_', ' ')
}
