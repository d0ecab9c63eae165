import { basename } from 'node:path'
import type { Metafile, OutputFile } from 'esbuild'
import { assert } from '../src/std/assert.ts'

const SHEBANG = '#!/usr/bin/env node'

/**
 * Compiles and runs a chunk when it is first required, and keeps its exports. The offsets make the
 * positions in stack traces those of this file.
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
 * Joins the chunks of esbuild, which are ES modules, into the text of one CommonJS file.
 *
 * V8 parses all code of a file before it runs any, which for the whole program takes longer than
 * the start of Node. It passes over comments much faster. So each chunk is a comment in an empty
 * function, whose text the loader reads when an import reaches the chunk:
 *
 *     ["./main.js",[3,
 *     ()=>{//const{run}=require("./chunk-5KQ2.js");…;return{main}
 *     }]],
 *
 * All of it stands in the function `program`, from whose text a node hands out this file.
 */
export function joinChunks(files: readonly OutputFile[], { outputs }: Metafile): string {
  const lines = [SHEBANG, "(function program() {'use strict';", 'const chunks = new Map([']
  for (const [path, output] of Object.entries(outputs)) {
    const name = basename(path)
    const file = files.find((each) => basename(each.path) === name) as OutputFile
    const code = inAscii(functionBody(file.text, output))
    lines.push(`["./${name}",[${lines.length + 1},`)
    lines.push(...`()=>{//${code.replaceAll('\n', '\n//')}`.split('\n'), '}]],')
  }
  return `${lines.join('\n')}\n]);${LOADER}})();\n`
}

/** `import fs,{a,b as c}from"node:fs";` with both kinds of binding, one or none. */
const IMPORT = /\bimport(?:(?:\*as)? ([\w$]+)[, ])?(\{[\w$, ]*\})?(?:from)?("[\w./:-]+");/g
const EXPORT = /export(?:\{([\w$, ]*)\}| default (.*));$/

/** Node defines these globals as getters, whose calls take 1 to 2 % of the time of a request. */
const GLOBALS = ['Buffer', 'performance']

/**
 * Turns a module into the body of a function that takes `require` and returns the exports. Imports
 * become constants: esbuild's own CommonJS would call two getters at each use of an imported name.
 * So an exported variable must have its last value when its chunk has run.
 */
function functionBody(module: string, { imports }: Metafile['outputs'][string]): string {
  assert(!/\b__esm\b/.test(module), 'no ES module is required: it would set its exports late')
  const code = module.replace(/^#!.*\n/, '').trimEnd()
  const statements = imports.filter(({ kind }) => kind === 'import-statement')
  const found = code.match(IMPORT) ?? []
  assert(found.length === statements.length, 'each import is found, and nothing else')
  const body = code
    .replace(IMPORT, (_all, main?: string, names?: string, path?: string) => {
      const bound = [main, names?.replaceAll(' as ', ':')].filter((each) => each !== undefined)
      if (bound.length === 0) return `require(${path});`
      return bound.map((binding) => `const ${binding}=require(${path});`).join('')
    })
    .replace(EXPORT, (_all, names?: string, main?: string) => {
      return `return{${names?.replaceAll(/([\w$]+) as ([\w$]+)/g, '$2:$1') ?? `default:${main}`}}`
    })
  const globals = GLOBALS.filter((name) => body.includes(name))
  return `"use strict";const{${globals.join()}}=globalThis;return(function(){${body}})()`
}

/**
 * esbuild escapes all but regular expressions. One other character makes Node decode the whole file
 * slowly, and into two bytes for each.
 */
function inAscii(code: string): string {
  return code.replace(
    /[^\0-~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
