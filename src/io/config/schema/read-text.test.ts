import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, mkdtempSync, openSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { readText } from './read-text.ts'

function makePipe() {
  const directory = mkdtempSync(join(tmpdir(), 'piko-pipe-'))
  onTestFinished(() => {
    vi.restoreAllMocks()
    rmSync(directory, { recursive: true })
  })
  const pipe = join(directory, 'pipe')
  execFileSync('mkfifo', [pipe])
  spawn('sh', ['-c', 'printf first > "$0"', pipe])
  return pipe
}

/** Starts a writer that opens the pipe now, and writes once it gets a line of input. */
async function startWriter(pipe) {
  // With a reader present, the writer can open the pipe before it has anything to write.
  const reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK)
  const writer = spawn('sh', ['-c', 'exec 3> "$0"; echo; read _; printf second >&3', pipe])
  onTestFinished(() => {
    writer.kill()
    closeSync(reader)
  })
  await once(writer.stdout, 'data')
  return writer
}

describe.skipIf(process.platform === 'win32')('readText with a named pipe', () => {
  test('waits for the first writer, but not for a second', async () => {
    const pipe = makePipe()
    expect(readText(pipe)).toEqual({ text: 'first' })
    expect(readText(pipe)).toEqual({ text: 'first' })

    const writer = await startWriter(pipe)
    vi.spyOn(performance, 'now').mockReturnValue(0)
    writer.stdin.write('\n')
    expect(readText(pipe)).toEqual({ text: 'second' })
  })

  test('gives up on a later writer that keeps the pipe open', async () => {
    const pipe = makePipe()
    expect(readText(pipe)).toEqual({ text: 'first' })
    await startWriter(pipe)
    let nowMs = 0
    vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 100))
    expect(readText(pipe)).toMatchObject({
      refused: "cannot be read: the pipe's writer did not close it within 2 s",
    })
  })
})
