import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import {
  enrollAt,
  makeJoinKey,
  outcomeOf,
  startEnrollingNode,
} from '../../support/piko/enrollment.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

/** An enrolled agent needs only its folder. */

async function enrolled() {
  const node = await startEnrollingNode()
  const stateDir = makeStateDir()
  await enrollAt(node.url, 'pump-1', await makeJoinKey(node), stateDir)()
  return { node, stateDir, namePath: join(stateDir, 'agent.name') }
}

function file(content) {
  const path = join(makeStateDir(), 'file')
  writeFileSync(path, content)
  return path
}

const subjectOf = (token) => JSON.parse(Buffer.from(token.split('.')[1], 'base64url')).sub

test('with a missing, empty or corrupt join key, an enrolled agent still gets tokens but a new one cannot enroll', async () => {
  const { node, stateDir } = await enrolled()
  const yaml = (line) => `--config.expand-env --config.path ${file(`connect:\n  ${line}\n`)}`
  const contents = [
    '',
    '\n',
    Buffer.alloc(4_096),
    Buffer.alloc(64, 0xff),
    'a\nb',
    'x'.repeat(20_000),
  ]
  const byFlags = [
    `--connect.join-key-file ${stateDir}/gone`,
    '--connect.join-key=',
    ...contents.map((content) => `--connect.join-key-file ${file(content)}`),
    ...['join_key: ${GONE}', 'join_key_file: ${GONE}', 'join_key:'].map(yaml),
  ].map((flags) => ({ flags, env: {} }))
  const byVariable = ['', ' ', '""'].map((text) => ({ flags: '', env: { PIKO_JOIN_KEY: text } }))
  for (const { flags, env } of [...byFlags, ...byVariable]) {
    const enroll = async (folder) =>
      runPiko(`enroll --state-dir ${folder} ${flags}`.trim(), {
        env: { PIKO_URL: node.url, ...env },
      })
    const known = await enroll(stateDir)
    expect({ flags, ...known }).toMatchObject({ flags, code: 0 })
    expect(subjectOf(known.stdout)).toBe('pump-1')
    expect((await enroll(makeStateDir())).stderr).toContain('enroll with a join key first')
  }
})

test('piko config check reports a missing join key file only if the agent has not enrolled yet', async () => {
  const { stateDir } = await enrolled()
  const check = async (folder) => {
    const listeners = [{ endpoint_id: 'pump-1', addr: '8080' }]
    const connect = { join_key_file: `${stateDir}/gone` }
    const path = file(JSON.stringify({ listeners, connect, state_dir: folder }))
    return runPiko(`config check agent ${path}`)
  }
  expect(await check(stateDir)).toMatchObject({ code: 0 })
  expect((await check(makeStateDir())).stderr).toContain('has not enrolled yet')
  expect((await check('')).stderr).toContain('requires state_dir')
})

test('an agent stores its name, and recovers it from the cluster if the name file is missing or corrupt', async () => {
  const { node, stateDir, namePath } = await enrolled()
  for (const damage of [() => rmSync(namePath), () => writeFileSync(namePath, '\0')]) {
    expect(readFileSync(namePath, 'utf8')).toBe('pump-1\n')
    damage()
    expect(subjectOf(await enrollAt(node.url, '', '', stateDir)())).toBe('pump-1')
  }
  // The cluster no longer knows the name, so it is the folder's.
  await node.api.get('clearAgent', { params: { name: 'pump-1' } })
  expect(subjectOf(await enrollAt(node.url, '', await makeJoinKey(node), stateDir)())).toBe(
    'pump-1',
  )

  rmSync(namePath)
  mkdirSync(namePath)
  expect(subjectOf(await enrollAt(node.url, '', '', stateDir)())).toBe('pump-1')
})

test('a configured name that differs from the enrolled one is rejected until an operator clears the agent record', async () => {
  const { node, stateDir, namePath } = await enrolled()
  const joinKey = await makeJoinKey(node)
  const asOther = async () => outcomeOf(enrollAt(node.url, 'pump-2', joinKey, stateDir))
  expect(await asOther()).toMatch('enrolled as pump-1; use that name, omit the name')
  await node.api.get('clearAgent', { params: { name: 'pump-1' } })
  expect(await asOther()).toBe('enrolled')
  expect(readFileSync(namePath, 'utf8')).toBe('pump-2\n')
})
