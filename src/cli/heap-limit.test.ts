import { expect, test } from 'vitest'
import { computeHeapLimitMib, withAgentRuntime } from './heap-limit.ts'

const MIB = 1_048_576

test.each([
  ['128 MiB, where Node would take 256', 128, 259, '', 64],
  ['64 MiB', 64, 259, '', 32],
  ['a very low memory limit', 16, 259, '', 16],
  ['2 GiB, where Node defaults to half', 2048, 1048, '', undefined],
  ['no limit', 0, 4144, '', undefined],
  ['an explicit heap limit', 128, 259, '--max-old-space-size=100', undefined],
  [
    'an explicit heap limit spelled with underscores',
    128,
    259,
    '-r x --max_old_space_size=100',
    undefined,
  ],
])(
  "computeHeapLimitMib: lowers the heap limit only if Node's default is too large for " +
    'the container: %s',
  (_name, constrained, heapLimit, flags, wanted) => {
    expect(
      computeHeapLimitMib({
        constrainedBytes: constrained * MIB,
        heapLimitBytes: heapLimit * MIB,
        flags,
      }),
    ).toBe(wanted)
  },
)

test("withAgentRuntime: applies once, and keeps the user's options", () => {
  const own = { NODE_OPTIONS: '--v8-pool-size=4', MALLOC_ARENA_MAX: '2' }
  const env = withAgentRuntime(own, [])
  expect(env).toEqual({ ...own, NODE_OPTIONS: expect.stringMatching(/semi-space.*size=4$/) })
  expect(withAgentRuntime(env, [])).toBe(env)
})
