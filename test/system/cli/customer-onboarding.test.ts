import { generateKeyPairSync } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { formatUpdateKeys, parseUpdateKeys } from '#io/release/release-signature.ts'
import { enrollAt, makeJoinKey, startEnrollingNode } from '../../support/piko/enrollment.ts'
import { startNetworkAgent } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { eventually } from '../../support/runner/eventually.ts'

/** What the CLI prints while an operator sets up a customer. */

const CREATE = 'join-key create --tenant acme --allow db:5432,*.corp:80'
const PUBLIC_URL = '--upstream.public-url=https://piko.test'

async function start(flags = []) {
  const node = await startEnrollingNode('n1', flags)
  const piko = async (line, context) => runPiko(`${line} ${atNode(node)}`, context)
  await piko('tenant create acme')
  return { node, piko }
}

test('join-key create prints the one-liner with the shared endpoint and an unused name', async () => {
  const { node, piko } = await start([PUBLIC_URL, '--downloads.enabled=true'])
  for (const name of ['acme-1', 'acme-2']) {
    const { stdout, stderr } = await piko(`${CREATE} --names acme-* --shared net`)
    expect(stdout).toMatch(/^piko_join_\w+\n$/)
    expect(stderr).not.toContain(stdout.trim())
    expect(stderr.replaceAll('\\\n  ', '')).toContain(
      'https://piko.test/piko/v1/install.sh | sudo sh -s -- ' +
        `network net --allow 'db:5432,*.corp:80' --connect.name ${name} ` +
        '--connect.tenant-id acme ',
    )
    await enrollAt(node.url, name, stdout)()
  }
})

test("join-key create puts the operator's public update keys into the one-liner", async () => {
  const { piko } = await start([PUBLIC_URL, '--downloads.enabled=true'])
  const path = `${makeStateDir()}/update.pub`
  const create = `join-key create --names a --update-key ${path} --update-group canary`
  const pairs = [1, 2].map(() => generateKeyPairSync('ed25519'))
  const pems = pairs.map(({ publicKey }) => publicKey.export({ type: 'spki', format: 'pem' }))
  const printKeys = async (text) => {
    writeFileSync(path, text)
    const { stderr } = await piko(create)
    return /--update-key='?([^'\n]+)'? \\\n +--update-group canary\n/.exec(stderr)?.[1]
  }
  expect(
    await printKeys(pairs[0].privateKey.export({ type: 'pkcs8', format: 'pem' })),
  ).toBeUndefined()
  expect(await printKeys(pems[0])).toBe(pems[0].split('\n')[1])
  expect(formatUpdateKeys(parseUpdateKeys(await printKeys(pems.join(''))))).toBe(pems.join(''))
  expect(await piko(`${create} --for kubernetes`)).toMatchObject({ code: 2, stdout: '' })
  expect(await (await start()).piko(create)).toMatchObject({ code: 2, stdout: '' })
})

test('join-key create --for kubernetes prints values with which every pod can enroll', async () => {
  const { node, piko } = await start([PUBLIC_URL])
  for (const [flags, replicas, endpoint] of [
    ['a-* --uses 9 --shared on', 2, 'on'],
    ['b* --shared net', 1, 'net'],
    ['c --uses 2', 1, 'c'],
    ['d-0', 1, 'd-0'],
    ['* --uses 2', 1, 'piko-agent-0'],
  ]) {
    const { stdout, stderr } = await piko(
      `${CREATE} --for kubernetes --image a/b:1 --names ${flags}`,
    )
    const values = parse(/<<'EOF'\n(.*)^EOF$/ms.exec(stderr)[1], { version: '1.1' })
    expect(values).toMatchObject({
      image: { repository: 'a/b', tag: '1' },
      replicaCount: replicas,
      config: { listeners: [{ endpoint_id: endpoint, allow: ['db:5432', '*.corp:80'] }] },
    })
    for (let i = 0; i < replicas; i++)
      await enrollAt(
        node.url,
        values.config.connect.name ?? `${values.fullnameOverride}-${i}`,
        stdout,
      )()
  }
  for (const flags of ['a --image a', 'a --allow db', `${'a'.repeat(51)}* --for kubernetes`])
    expect(await piko(`${CREATE} --names ${flags}`)).toMatchObject({ code: 2, stdout: '' })
})

test("a service in a tenant's network needs --tenant, and endpoint get shows how to call it", async () => {
  const { node, piko } = await start(['--proxy.public-url=https://*.piko.test'])
  const create = async (flags, context) =>
    piko(`service create ${flags} --via net --target 127.0.0.1:1`, context)
  expect(await create('early')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching('--tenant'),
  })
  for (const flags of ['web', 'db --protocol tcp'])
    expect(await create(`${flags} --tenant acme`)).toMatchObject({ code: 0, stderr: '' })
  const token = await enrollAt(
    node.url,
    'net',
    await makeJoinKey(node, { names: 'net', tenant: 'acme' }),
  )()
  await startNetworkAgent(node.addresses.upstream, ['127.0.0.1:1'], {
    endpointId: 'net',
    flags: [`--connect.token=${token}`],
  })
  const show = async (id) =>
    (await piko(`endpoint get ${id} --tenant acme`, { columns: 60 })).stdout
  await eventually(async () =>
    expect(await show('web')).toContain(
      "curl https://piko.test -H 'x-piko-endpoint: web' -H 'x-piko-tenant-id: acme'",
    ),
  )
  expect(await show('db')).toContain('piko forward')
  expect(await show('db')).toMatch(/127\.0\.0\.1:1\s+\(offline/)
  const lines = []
  await create('late', { print: (text) => lines.push(text), warn: (text) => lines.push(text) })
  expect(lines[0]).toMatch(/warning: .* --tenant acme\n/)
})

test("an enrolled agent warns of another tenant's join key, and keeps its identity", async () => {
  const { node, piko } = await start()
  await piko('tenant create globex')
  const dir = makeStateDir()
  const enroll = async (tenant) => {
    writeFileSync(join(dir, 'key'), await makeJoinKey(node, { tenant }))
    const flags = `--state-dir ${dir} --connect.name pump-1 --connect.join-key-file ${dir}/key`
    const { code, stderr } = await runPiko(`enroll --connect.url ${node.url} ${flags}`)
    return { code, stderr, receipt: readFileSync(join(dir, 'agent.receipt'), 'utf8') }
  }
  const first = await enroll('acme')
  const stderr = expect.stringMatching(/tenant globex.*tenant acme.*empty state directory/)
  expect(await enroll('globex')).toEqual({ ...first, stderr })
  await node.log.logged('join key ignored')
  expect(await enroll('acme')).toEqual({ ...first, code: 0, stderr: '' })
})

test('join-key create says what the printed command leaves to the customer', async () => {
  const { piko } = await start()
  for (const [flags, hint] of [
    ['--uses 2', 'its own --connect.name'],
    ['--shared net', 'with --allow'],
    ['--allow db:22@2020-01-01T00:00:00Z', 'has already expired'],
  ])
    expect((await piko(`join-key create --names a-* ${flags}`)).stderr).toContain(hint)
})
