import { readFileSync } from 'node:fs'
import { afterAll } from 'vitest'

// Around each test file: notes the processor time that it took, for `SlowestFiles`.

const before = processorSeconds()
// oxlint-disable-next-line no-empty-pattern -- vitest reads the names of fixtures from the pattern
afterAll(({}, file) => {
  Object.assign(file.meta, { processorSeconds: processorSeconds() - before })
})

/** The CPU time of this process and, on Linux, of its child processes that have exited. */
function processorSeconds(): number {
  const { user, system } = process.cpuUsage()
  const own = (user + system) / 1e6
  if (process.platform !== 'linux') return own
  // proc(5): cutime and cstime are the 14th and 15th field after the name, in hundredths.
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ') ?? []
  return own + (Number(fields[13]) + Number(fields[14])) / 100
}
