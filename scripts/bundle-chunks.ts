import { basename } from 'node:path'
import type { Metafile, OutputFile } from 'esbuild'
import { assert } from '#std/assert.ts'
import { escapeUnicode } from '#std/unicode-escape.ts'

const SHEBANG = '#!/usr/bin/env node'

/**
 * Source code of the chunk loader, which compiles and runs a chunk on first require and caches its
 * exports. The line and column offsets make stack traces point into the bundle file.
 */
const LOADER = String.raw`
const { compileFunction } = require('node:vm');
const loaded = new Map();
const text = () => '${SHEBANG}\n(' + String(program) + ')();\n';
function load(name) {
  if (!chunks.has(name)) return require(name);
  if (!loaded.has(name)) {
    const [lineOffset, holder] = chunks.get(name);
    const code = String(holder).slice('()=>{//'.length, -1).replaceAll('\n//', '\n');
    const options = { filename: __filename, lineOffset, columnOffset: 7 };
    loaded.set(name, compileFunction(code, ['require', 'PIKO_TEXT'], options)(load, text));
  }
  return loaded.get(name);
}
load('./main.js');
`

/**
 * Joins esbuild's ES module chunks into the source of a single CommonJS file.
 *
 * V8 parses a whole file before running any of it, which for the full program takes longer than
 * Node's own startup. V8 skips comments much faster than it parses code. Each chunk is therefore
 * stored as a comment inside an empty function, and the loader reads that function's source when
 * the chunk is first imported:
 *
 *     ["./main.js",[3,
 *     ()=>{//const{run}=require("./chunk-5KQ2.js");…;return{main}
 *     }]],
 *
 * Everything is wrapped in the function `program`, so that a node can reconstruct this file from
 * the function's source and serve it for download.
 */
export function joinChunks(files: readonly OutputFile[], { outputs }: Metafile): string {
  const lines = [SHEBANG, "(function program() {'use strict';", 'const chunks = new Map([']
  for (const [path, output] of Object.entries(outputs)) {
    const name = basename(path)
    const file = files.find((item) => basename(item.path) === name) as OutputFile
    const code = escapeNonAscii(toFunctionBody(file.text, output))
    lines.push(`["./${name}",[${lines.length + 1},`)
    lines.push(...`()=>{//${code.replaceAll('\n', '\n//')}`.split('\n'), '}]],')
  }
  return `${lines.join('\n')}\n]);${LOADER}})();\n`
}

/**
 * Matches a minified import, such as `import fs,{a,b as c}from"node:fs";`. The default and named
 * bindings are both optional.
 */
const IMPORT_PATTERN = /\bimport(?:(?:\*as)? ([\w$]+)[, ])?(\{[\w$, ]*\})?(?:from)?("[\w./:-]+");/g
const EXPORT_PATTERN = /export(?:\{([\w$, ]*)\}| default (.*));$/

/**
 * Globals that each chunk caches in constants. Node defines them as getters, which would add 1 to 2
 * % to the time per request.
 */
const GLOBALS = ['Buffer', 'performance']

/**
 * Converts an ES module into a function body that takes `require` and returns the exports. Imports
 * become constants, because esbuild's CommonJS output would call two getters on every use of an
 * imported name. There are thus no live bindings: an exported variable must have its final value
 * once its chunk has run.
 */
function toFunctionBody(module: string, { imports }: Metafile['outputs'][string]): string {
  assert(
    !/\b__esm\b/.test(module),
    'an ES module must not be loaded with require, because its exports would be set too late',
  )
  const code = module.replace(/^#!.*\n/, '').trimEnd()
  const statements = imports.filter(({ kind }) => kind === 'import-statement')
  const matches = code.match(IMPORT_PATTERN) ?? []
  assert(
    matches.length === statements.length,
    'the import pattern must match exactly the import statements',
  )
  const body = code
    .replace(IMPORT_PATTERN, (_all, defaultBinding?: string, names?: string, path?: string) => {
      const bindings = [defaultBinding, names?.replaceAll(' as ', ':')].filter(
        (item) => item !== undefined,
      )
      if (bindings.length === 0) return `require(${path});`
      return bindings.map((binding) => `const ${binding}=require(${path});`).join('')
    })
    .replace(EXPORT_PATTERN, (_all, names?: string, defaultBinding?: string) => {
      const properties = names?.replaceAll(/([\w$]+) as ([\w$]+)/g, '$2:$1')
      return `return{${properties ?? `default:${defaultBinding}`}}`
    })
  const globals = GLOBALS.filter((name) => body.includes(name))
  return `"use strict";const{${globals.join()}}=globalThis;return(function(){${body}})()`
}

/**
 * Escapes non-ASCII characters, which esbuild leaves in regular expressions. A single non-ASCII
 * character makes Node decode the whole file on a slow path and store it with two bytes per
 * character.
 */
function escapeNonAscii(code: string): string {
  return escapeUnicode(code, /[^\0-~]/g)
}
