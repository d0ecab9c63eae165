import { expect, test } from 'vitest'
import { deserialize, serialize } from 'node:v8'
import { loadConfig } from '#io/config/read/load-config.ts'
import { serverConfig } from '../settings.ts'
import { deserializeSettings, serializeSettings } from '#io/workers/serialize-settings.ts'
import { deriveWorkerSettings } from './pool-traffic.ts'

const ARGV = [
  '--cluster.secret=a secret of the cluster, long enough',
  '--limits.max-buffered-bytes=10MiB',
  '--upstream.limits.max-tunnels=5',
]

test('worker settings: are passed to a worker process unchanged, including secrets', () => {
  const config = loadConfig(serverConfig, { argv: ARGV })
  const sent: unknown = deserialize(serialize(serializeSettings(config)))
  const received = deserializeSettings(sent as typeof config)
  expect(received).toEqual(config)
  expect(received.cluster.secret.reveal()).toBe('a secret of the cluster, long enough')
})

test('worker settings: limits that the primary does not enforce are divided among the workers', () => {
  const config = loadConfig(serverConfig, { argv: ARGV })
  const { limits, upstream } = deriveWorkerSettings(config, 2, false)
  expect(limits.maxBufferedBytes).toBe(5 * 1_048_576)
  expect(upstream.limits).toMatchObject({ maxTunnels: 3, maxConnections: 0 })
})
