import { lstatSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Command, definePlainCommand } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { initFlags } from '../init/settings.ts'
import { UsageError } from '../usage.ts'

const initCommand = definePlainCommand({
  words: ['init'],
  arguments: '',
  summary: 'Write the settings and keys of a node for the Internet',
  description:
    'Writes a directory with server.yaml, keys and an admin token: HTTPS with automatic ' +
    'certificates, one port for clients and agents, and a token for every endpoint. It prints ' +
    'the DNS records to create and the first commands. It replaces no file, and connects nowhere.',
  examples: [
    'piko init --domain piko.example.com --email ops@example.com',
    'piko init --domain piko.example.com --email ops@example.com --dir /etc/piko',
  ],
  own: initFlags,
  async run({ own, context }) {
    const { nodeFiles } = await import('../init/node-files.ts')
    const { nextSteps } = await import('../init/next-steps.ts')
    writeAll(own.dir, await nodeFiles(own))
    context.print(nextSteps(own))
    return ExitCode.ok
  },
})

/** Writes all of the files for their owner alone, or none. */
function writeAll(dir: string, files: Readonly<Record<string, string>>): void {
  mkdirSync(dir, { recursive: true, mode: 0o700 })
  const paths = Object.keys(files).map((name) => join(dir, name))
  const taken = paths.find((path) => lstatSync(path, { throwIfNoEntry: false }) !== undefined)
  if (taken !== undefined) {
    throw new UsageError(`${taken} exists, so nothing was written; choose another --dir`)
  }
  const written: string[] = []
  try {
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(join(dir, name), text, { flag: 'wx', mode: 0o600, flush: true })
      written.push(join(dir, name))
    }
  } catch (error) {
    for (const path of written) rmSync(path)
    throw error
  }
}

export const COMMANDS: readonly Command[] = [initCommand]
