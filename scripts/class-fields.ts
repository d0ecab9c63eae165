import { readFile } from 'node:fs/promises'
import type { Plugin } from 'esbuild'

/** Matches a top-level class with a body, as the formatter lays it out. */
const CLASS = /^(?:export )?(?:abstract )?class [^\n]*[^}\n]\n(?:[ >{].*\n|\n)*\}$/gm
/** Matches a read-only field that has a one-line type and no initializer. */
const BARE_READONLY_FIELD =
  /^ {2}(?=(?:private |protected )?readonly \w+: (?:[^=\n]|=>)*[\w>\]}]$)/gm

/**
 * An esbuild plugin that marks the read-only fields that a constructor assigns with `declare`.
 * Otherwise each is first defined as `undefined`, so V8 treats it as mutable and of unknown type,
 * and checks it on every read.
 */
export const DECLARE_READONLY_FIELDS: Plugin = {
  name: 'declare-readonly-fields',
  setup(bundler) {
    bundler.onLoad({ filter: /\.ts$/, namespace: 'file' }, async ({ path }) => {
      const contents = declareReadonlyFields(await readFile(path, 'utf8'))
      return { contents, loader: 'ts' }
    })
  },
}

export function declareReadonlyFields(source: string): string {
  return source.replace(CLASS, (body) => body.replace(BARE_READONLY_FIELD, '  declare '))
}
