import { createSecretKey } from 'node:crypto'
import { cpSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, vi } from 'vitest'
import { adminPage } from '../support/piko/cluster.ts'
import type { RunningServer } from '../support/piko/piko.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { signToken } from '../support/auth/token-keys.ts'

const FOLDER = fileURLToPath(new URL('../state-formats', import.meta.url))

/** The secrets with which store.ts lets a release write its state. */
export const MADE_UP = {
  upstreamKey: 'a-key-of-the-upstream-port-for-tests-only',
  proxyKey: 'a-key-of-the-proxy-port-for-tests-only',
  tenantKey: 'a-key-of-the-tenant-acme-for-tests-only-01',
  clusterSecret: 'a-secret-of-the-cluster-for-tests-only',
  clientSecret: 'a-secret-of-the-cli-client-for-tests-only',
  passphrase: 'a passphrase for tests only',
  sealKey: '0123456789abcdef'.repeat(4),
}

/** The versions that store.ts retracts. */
export const TAKEN_BACK_VERSION = '0.9.1'
export const WITHDRAWN_VERSION = '0.9.2'

/** The host that the endpoint `store` claims in routes.json. */
export const CLAIMED_HOST = 'www.customer.test'

/** Signs an agent token that permits CLAIMED_HOST. */
export async function signHostToken(): Promise<string> {
  const { upstreamKey: verifier } = MADE_UP
  return signToken(
    { algorithm: 'HS256', verifier, privateKey: createSecretKey(verifier, 'utf8') },
    { piko: { endpoints: ['store', 'vault'], hosts: [CLAIMED_HOST] } },
  )
}

/** What a release itself found in the state that it had stored. */
export interface Expected {
  readonly savedAtMs: number
  /** The receiver for which events wait in `webhooks.json`. */
  readonly webhookUrl: string
  /** All records, deletions included. */
  readonly records: readonly Record<string, unknown>[]
  /** The lists of the API, by their paths. */
  readonly responses: Readonly<Record<string, object>>
  /** The counts of each endpoint. */
  readonly usage: readonly object[]
}

/** The folder with all that a release stored. */
export function storedBy(version: string): string {
  return join(FOLDER, version)
}

/** The state of one release in test/state-formats. */
export class StoredState {
  readonly version: string
  readonly expected: Expected

  constructor(version: string) {
    this.version = version
    this.expected = JSON.parse(this.read('expected.json'))
  }

  static all(): StoredState[] {
    const versions = readdirSync(FOLDER).filter((name) => /^\d+\.\d+\.\d+$/.test(name))
    return versions.map((version) => new StoredState(version))
  }

  /** Returns the releases that stored this file. */
  static having(name: string): StoredState[] {
    return StoredState.all().filter((stored) => existsSync(stored.path(name)))
  }

  /** The records that were in force. A backup has only these. */
  get recordsInForce() {
    const { records, savedAtMs } = this.expected
    return records.filter(({ value, expiresAtMs = Infinity }) => value && expiresAtMs > savedAtMs)
  }

  path(name: string): string {
    return join(storedBy(this.version), name)
  }

  read(name: string): string {
    return readFileSync(this.path(name), 'utf8')
  }

  /** Copies a directory, so that a program may write to it. The copy is gone after the test. */
  copyOf(name: 'node' | 'agent' | 'config'): string {
    const folder = makeStateDir()
    cpSync(this.path(name), folder, { recursive: true })
    return folder
  }

  /** Stops the clock of the test at the time of the last save, because records and usage expire. */
  setClock(): void {
    vi.setSystemTime(this.expected.savedAtMs)
    onTestFinished(() => void vi.useRealTimers())
  }
}

/** Checks that a node holds exactly these records, knows their kinds, and lists them. */
export async function expectRecords(
  node: RunningServer,
  { records, responses }: Pick<Expected, 'records' | 'responses'>,
): Promise<void> {
  const byId = (list) => Object.fromEntries(list.map((one) => [`${one.kind} ${one.key}`, one]))
  expect(byId(node.server.components.records.all())).toEqual(byId(records))
  const known = node.server.components.records.getStats().kinds.map(({ kind }) => kind)
  expect(known).toEqual(expect.arrayContaining([...new Set(records.map(({ kind }) => kind))]))
  for (const [path, response] of Object.entries(responses)) {
    const page = await apiPage(node, path)
    // Implied rules are not stored: this node adds them, because it has no `proxy.auth`.
    page.rules &&= page.rules.filter(({ implied_by: impliedBy }) => impliedBy === undefined)
    expect(sorted(page)).toMatchObject(sorted(withoutProse(response)))
  }
}

export async function expectUsage(node: RunningServer, { usage }: Expected): Promise<void> {
  expect(await apiPage(node, 'usage')).toMatchObject({ endpoints: usage })
}

async function apiPage(node: RunningServer, path: string): Promise<object> {
  return JSON.parse((await adminPage(node, `/api/v1/${path}`)).text)
}

/** Drops the properties of list items that are sentences for people, which a release may reword. */
function withoutProse(response: object): object {
  const strip = ({ admits: _admits, cause: _cause, ...item }) => item
  const entries = Object.entries(response).map(([name, value]) => [
    name,
    Array.isArray(value) && typeof value[0] === 'object' ? value.map(strip) : value,
  ])
  return Object.fromEntries(entries)
}

/** Some lists are in the order in which the node got the records. An item begins with its id. */
function sorted(response: object): object {
  const byId = (a, b) => String(Object.values(a)[0]).localeCompare(String(Object.values(b)[0]))
  const members = Object.entries(response).map(([name, value]) => [
    name,
    Array.isArray(value) ? value.toSorted(byId) : value,
  ])
  return Object.fromEntries(members)
}
