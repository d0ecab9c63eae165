import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

export const ROOT = fileURLToPath(new URL('../../', import.meta.url))

const PATHS = ['package.json', 'src', 'tsconfig.json', 'docs/reference/metrics.md']

/** The program, and the modules that `load` finds. Folders differ between releases. */
const ENTRIES = {
  main: /^main\.ts$/,
  run: /^cli\/run\.ts$/,
  commands: /^cli\/commands\.ts$/,
  section: /^(io\/)?config\/(.*\/)?section\.ts$/,
  piko: /^(?:sdk|client)\/index\.ts$/,
  'piko/admin': /^(?:sdk|client)\/admin\/index\.ts$/,
} as const

/** Piko at one commit, built from its sources with the installed dependencies. */
export class Build {
  /** Has `src` and `dist`. */
  readonly folder = mkdtempSync(join(tmpdir(), 'piko-build-'))
  /** The path of the program, for `node`. */
  readonly program = join(this.folder, 'dist/main.js')
  /** The source file of each entry that this commit has. */
  readonly entries = new Map<string, string>()

  /** Builds a commit; without one, the working tree. */
  static async of(commit?: string): Promise<Build> {
    const made = new Build()
    const { folder, entries } = made
    if (commit === undefined) {
      for (const path of PATHS) cpSync(join(ROOT, path), join(folder, path), { recursive: true })
    } else {
      const options = { cwd: ROOT, maxBuffer: 64 * 1024 * 1024 }
      const archive = execFileSync('git', ['archive', commit, '--', ...PATHS], options)
      execFileSync('tar', ['-x', '-C', folder], { input: archive })
    }
    symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
    const files = readdirSync(join(folder, 'src'), { recursive: true, encoding: 'utf8' })
    for (const [name, pattern] of Object.entries(ENTRIES)) {
      const file = files.find((path) => pattern.test(path))
      if (file !== undefined) entries.set(name, join(folder, 'src', file))
    }
    await build({
      absWorkingDir: folder,
      entryPoints: Object.fromEntries(entries),
      outdir: 'dist',
      bundle: true,
      splitting: true,
      platform: 'node',
      format: 'esm',
      packages: 'external',
      logLevel: 'warning',
    })
    return made
  }

  /** Loads an entry by `require`, because the test runner would compile an `import` again. */
  load(entry: keyof typeof ENTRIES): unknown {
    return createRequire(this.program)(`./${entry}.js`)
  }

  remove(): void {
    rmSync(this.folder, { recursive: true })
  }
}
