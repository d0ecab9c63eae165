import { lookup } from 'node:dns/promises'
import { expect, onTestFinished, test } from 'vitest'
import { ResolverProcess } from './resolver-process.ts'

function start(file?) {
  const warnings = []
  const resolver = new ResolverProcess({ warn: (message) => warnings.push(message) }, file)
  onTestFinished(() => void resolver.stop())
  const ask = async (name) => new Promise((found) => resolver.lookup(name, found))
  return { resolver, warnings, ask }
}

const LOCALHOST = await lookup('localhost', { all: true })

test('ResolverProcess: resolves a name to the same addresses as an in-process lookup', async () => {
  const { resolver, warnings, ask } = start()
  expect(await ask('localhost')).toEqual(LOCALHOST)
  resolver.restart()
  expect(await ask('localhost')).toEqual(LOCALHOST)
  expect(warnings).toEqual([])
})

test("ResolverProcess: preserves an error's code and syscall", async () => {
  // No name server is asked for a name that is too long.
  const name = 'a'.repeat(300)
  const { code, syscall, message } = await lookup(name).catch((error) => error)
  expect(await start().ask(name)).toMatchObject({ code, syscall, message })
})

test('ResolverProcess: when the child process dies, pending lookups fail and a new process is started', async () => {
  const { resolver, warnings, ask } = start()
  await ask('localhost')
  resolver.child.kill('SIGKILL')
  expect(await ask('localhost')).toBeInstanceOf(Error)
  expect(await ask('localhost')).toEqual(LOCALHOST)
  expect(warnings).toHaveLength(1)
})

test.each(['/no/such/program', '/dev/null/program', 'false'])(
  'ResolverProcess: still resolves names when %s fails to start',
  async (file) => {
    const { warnings, ask } = start(file)
    expect([await ask('localhost'), await ask('localhost')]).toEqual([LOCALHOST, LOCALHOST])
    expect(warnings).toHaveLength(1)
  },
)
