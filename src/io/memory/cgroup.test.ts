import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { readMemoryCgroup } from './cgroup.ts'

const V2_STAT = 'anon 90112\npercpu 0\nsock 8192\nvmalloc 0\nsock_throttled 3'
const V1 = '5:devices:/\n4:memory:/docker/1f\n0::/'

test.each([
  [
    'v2 in a container',
    '0::/',
    { 'memory.max': 500, 'memory.low': 100, 'memory.stat': V2_STAT },
    [500, 8_192],
  ],
  [
    'v2 with a lower limit on a parent',
    '0::/a/b',
    { 'a/memory.max': 300, 'a/b/memory.max': 'max', 'a/b/memory.stat': V2_STAT },
    [300, 8_192],
  ],
  [
    'v2 without its own controller',
    '0::/a/b',
    { 'a/memory.max': 'max', 'a/memory.high': 200, 'a/memory.stat': V2_STAT },
    [200, 8_192],
  ],
  [
    'v1 in a container with a reservation',
    V1,
    { 'memory/memory.limit_in_bytes': 500, 'memory/memory.soft_limit_in_bytes': 100 },
    [500, undefined],
  ],
  [
    'v1 with a lower limit on a parent',
    V1,
    {
      'memory/docker/1f/memory.limit_in_bytes': '9223372036854771712',
      'memory/docker/1f/memory.stat': 'rss 4096\nhierarchical_memory_limit 300',
      'memory/docker/1f/memory.kmem.tcp.usage_in_bytes': 4_096,
    },
    [300, 4_096],
  ],
  ['no mounted controller', '0::/', {}, undefined],
])('readMemoryCgroup: %s', (_name, memberships, files, expected) => {
  const root = mkdtempSync(join(tmpdir(), 'piko-cgroup-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const write = (path, content) => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), `${content}\n`)
  }
  write('proc/self/cgroup', memberships)
  for (const [name, content] of Object.entries(files)) write(`sys/fs/cgroup/${name}`, content)
  const cgroup = readMemoryCgroup(root)
  expect(cgroup && [cgroup.limitBytes, cgroup.readSocketBytes()]).toEqual(expected)
})
