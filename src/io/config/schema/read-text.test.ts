import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, mkdtempSync, openSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { readText } from './read-text.ts'

test.skipIf(process.platform === 'win32')(
  'readText: waits for the first writer of a named pipe, but not for a second',
  async () => {
    const directory = mkdtempSync(join(tmpdir(), 'piko-pipe-'))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    const pipe = join(directory, 'pipe')
    execFileSync('mkfifo', [pipe])
    spawn('sh', ['-c', 'printf first > "$0"', pipe])
    expect(readText(pipe)).toEqual({ text: 'first' })
    expect(readText(pipe)).toEqual({ text: 'first' })

    // With a reader present, the writer can open the pipe before it has anything to write.
    const reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK)
    onTestFinished(() => closeSync(reader))
    const writer = spawn('sh', ['-c', 'exec 3> "$0"; echo; read _; printf second >&3', pipe])
    await once(writer.stdout, 'data')
    writer.stdin.write('\n')
    expect(readText(pipe)).toEqual({ text: 'second' })
  },
)
