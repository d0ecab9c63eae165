import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { basename, extname } from 'node:path'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import type { BuiltPages, PageFiles } from '#io/release/built-pages.ts'
import type { StaticFile } from '#io/net/http/static-pages.ts'

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
}

/** The entry point of each web UI. */
const ENTRY_POINTS: Readonly<Record<keyof BuiltPages, string>> = {
  dashboard: 'dashboard/main.tsx',
  agent: 'dashboard/agent/main.tsx',
}

export interface PagesBuild {
  readonly pages: BuiltPages
  /** The bundled source files, used to collect third-party licences. */
  readonly inputs: readonly string[]
}

/** Bundles the dashboard and the agent's web UI. The output is reproducible. */
export async function buildPages(): Promise<PagesBuild> {
  const dashboardPage = await buildPage(ENTRY_POINTS.dashboard)
  const agentPage = await buildPage(ENTRY_POINTS.agent)
  return {
    pages: { dashboard: dashboardPage.files, agent: agentPage.files },
    inputs: [...new Set([...dashboardPage.inputs, ...agentPage.inputs])],
  }
}

async function buildPage(entryPoint: string): Promise<{ files: PageFiles; inputs: string[] }> {
  const { outputFiles, metafile } = await build({
    entryPoints: { app: entryPoint, style: 'dashboard/style.css' },
    outdir: 'dashboard',
    entryNames: '[name]-[hash]',
    bundle: true,
    write: false,
    format: 'esm',
    target: ['es2022', 'chrome109', 'firefox115', 'safari16.4'],
    jsx: 'automatic',
    jsxImportSource: 'preact',
    minify: true,
    legalComments: 'none',
    logLevel: 'warning',
    metafile: true,
  })
  const bundledFiles = outputFiles.map(({ path, contents }) => [basename(path), contents] as const)
  const findOutputName = (extension: string) =>
    bundledFiles.find(([name]) => name.endsWith(extension))?.[0] ?? ''
  const indexHtml = readFileSync('dashboard/index.html', 'utf8')
    .replace('main.tsx', findOutputName('.js'))
    .replace('style.css', findOutputName('.css'))
  const files = [
    ['index.html', Buffer.from(indexHtml)] as const,
    ...bundledFiles,
    ['icon.svg', readFileSync('dashboard/icon.svg')] as const,
  ]
  return {
    files: Object.fromEntries(files.map(([name, content]) => [name, toStaticFile(name, content)])),
    inputs: Object.keys(metafile.inputs),
  }
}

function toStaticFile(name: string, content: Uint8Array): StaticFile {
  return {
    contentType: CONTENT_TYPES[extname(name)] ?? 'application/octet-stream',
    hash: createHash('sha256').update(content).digest('base64url').slice(0, 16),
    gzip: gzipSync(content, { level: 9 }).toString('base64'),
  }
}
