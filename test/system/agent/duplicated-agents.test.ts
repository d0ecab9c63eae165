import { createPrivateKey, createPublicKey, sign } from 'node:crypto'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { buildSignedMessage } from '#core/protocol/enrollment.ts'
import {
  enrollAt,
  makeJoinKey,
  outcomeOf,
  startEnrollingCluster,
} from '../../support/piko/enrollment.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { listenOn } from '../../support/piko/sdk.ts'
import { StallingLink } from '../../support/network/stalling-link.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

/** Key pairs that are in use on several machines. */

function copyOf(stateDir) {
  const copy = makeStateDir()
  cpSync(stateDir, copy, { recursive: true })
  return copy
}

/** A token for the key in the folder, from a request without any optional member. */
async function bareToken(url, name, stateDir) {
  const key = createPrivateKey(readFileSync(join(stateDir, 'agent.key')))
  const { challenge } = await (await fetch(`${url}/piko/v1/enroll`)).json()
  const signature = sign(null, Buffer.from(buildSignedMessage({ challenge, name })), key)
  const body = JSON.stringify({
    name,
    challenge,
    public_key: createPublicKey(key).export({ format: 'jwk' }).x,
    signature: signature.toString('base64url'),
  })
  return (await (await fetch(`${url}/piko/v1/enroll`, { method: 'POST', body })).json()).token
}

test('every node flags cloned agents as duplicated without false positives, and each is reported once', async () => {
  const nodes = await startEnrollingCluster(2)
  const [here, there] = nodes
  // Each node also hears the events of the other.
  const reported = []
  here.server.components.events.subscribe(({ type, subject }) => {
    if (type === 'agent.duplicated') reported.push(subject)
  })
  const joinKey = await makeJoinKey(here, { uses: 4 })
  const run = async (url, endpointId, stateDir) =>
    listenOn(endpointId, { url, tunnels: 1, token: enrollAt(url, '', '', stateDir) })
  const enrolled = async (name, url = here.url) => {
    const stateDir = makeStateDir()
    await outcomeOf(enrollAt(here.url, name, joinKey, stateDir))
    return { stateDir, listener: await run(url, name, stateDir) }
  }

  // These come first, so a false alarm would be there no later than the true ones.
  const shared = await enrolled('pump-two-programs')
  await run(there.url, 'pump-two-programs--ssh', shared.stateDir)
  const link = await StallingLink.to(here.addresses.upstream)
  const moved = await enrolled('pump-moved', `http://127.0.0.1:${link.address.port}`)
  // The old machine loses its power: the node never sees its connection end.
  link.stall()
  await moved.listener.shutdown()
  await run(there.url, 'pump-moved', copyOf(moved.stateDir))

  const copy = await run(there.url, 'pump-copied', copyOf((await enrolled('pump-copied')).stateDir))
  const token = await bareToken(here.url, 'pump-bare', (await enrolled('pump-bare')).stateDir)
  await listenOn('pump-bare', { url: here.url, token, tunnels: 1 })

  const marked = async ({ api }) => {
    const { agents } = await api.get('listAgents', { query: { q: 'duplicated' } })
    return agents.map(({ name, duplicated }) => duplicated && name)
  }
  const copies = ['pump-bare', 'pump-copied']
  await eventually(() => expect(reported.toSorted((a, b) => a.localeCompare(b))).toEqual(copies))
  await eventually(async () =>
    expect(await Promise.all(nodes.map(marked))).toEqual([copies, copies]),
  )
  await copy.shutdown()
  await eventually(async () => expect(await marked(here)).toEqual(['pump-bare']))
  expect(reported).toHaveLength(2)
})
