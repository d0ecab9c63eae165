import fc from 'fast-check'
import { expect, test } from 'vitest'
import { admitsAll } from '#server/ingress/access/exposure.ts'
import { NodeExposure } from '#server/ingress/access/node-exposure.ts'
import { buildFallbackRule } from '#server/ingress/access/rules/rule-strictness.ts'
import { describeRawConnection } from '#server/ingress/edge/edge-request.ts'
import { describeAnonymousAccess } from '#server/features/sharing/anonymous-access.ts'
import { beginServer } from '../../support/piko/piko.ts'

const ID = 'shop'
const PATHS = ['', '/a', '/a/b', '/c']
/** The first client is in every allowlist, and the others only in one that covers all addresses. */
const [INSIDER, ...OUTSIDERS] = ['10.0.0.1', '203.0.113.9', '2001:db8::1']
const DESTINATION = { host: '', endpointId: ID, isRoutedByHost: false }

const networks = fc.constantFrom([], ['10.0.0.0/8'], ['0.0.0.0/0', '::/0'])
const toRule = (settings) => ({ ...buildFallbackRule(false), endpoint: ID, ...settings })
const toPort = (settings) => ({ endpointId: ID, tenantId: '', ...settings })
const rule = fc
  .record({
    path: fc.constantFrom(...PATHS),
    allow: fc.constantFrom([], ['public'], ['public'], ['token'], ['public', 'token']),
    networks,
  })
  .map((settings) => toRule(settings))
const port = fc
  .record({ networks, isPublic: fc.boolean() })
  .filter((settings) => !settings.isPublic || settings.networks.length === 0)
  .map((settings) => toPort(settings))
const endpoint = fc.record({
  rules: fc.array(rule, { maxLength: 4 }),
  ports: fc.array(port, { maxLength: 1 }),
  isTlsPassthrough: fc.boolean(),
})

/** Returns what the node's access control admits of a client without credentials. */
function probe({ accessControl }, { ports, isTlsPassthrough }, clientIp) {
  const client = { clientIp, isAddressUnverified: false, isSecure: true }
  const isAdmitted = (decision) => decision !== undefined && decision.reply === undefined
  const http = (kind, target) => {
    const request = { ...describeRawConnection('tls', DESTINATION), kind, method: 'GET', target }
    return isAdmitted(accessControl.decide(request, client))
  }
  const [tlsRequest, portRequest] = ['tls', 'tcp-port'].map((kind) =>
    describeRawConnection(kind, DESTINATION),
  )
  const pathResults = new Set(PATHS.map((path) => http('http', path || '/')))
  const kinds = {
    proxy: pathResults.has(true),
    tls: isAdmitted(accessControl.decideTlsPassthrough(tlsRequest, client)),
    'tcp-port': ports.some((one) =>
      isAdmitted(accessControl.decideTcpPort(portRequest, client, one, () => one)),
    ),
  }
  return {
    kinds: new Set(Object.keys(kinds).filter((kind) => kinds[kind])),
    reachesAllPaths: isTlsPassthrough ? kinds.tls : !pathResults.has(false),
    opensTcp: !isTlsPassthrough && http('tcp-websocket', '/'),
  }
}

const listKinds = (openings) => new Set(openings.map(({ kind }) => kind))

test.each([
  ['without proxy.auth', []],
  ['with proxy.auth', ['--proxy.auth.hmac-secret-key', 'k'.repeat(32)]],
])('findExposure: agrees with the access decisions of a node %s', async (_name, flags) => {
  const { server, started } = beginServer(
    [...flags, '--proxy.tls.passthrough=unauthenticated'],
    '',
    1,
  )
  await started
  const node = server.components
  const check = (fixture) => {
    node.accessRules.configure(fixture.rules)
    node.table.tlsEndpoints[fixture.isTlsPassthrough ? 'add' : 'delete']('n2', ID)
    node.proxy.tcpPorts.list = () => fixture.ports.map((one) => ({ number: 1, port: one }))
    const { summary, openings, isOpenToTcpClients } = new NodeExposure(node).describe(ID)
    const { access } = describeAnonymousAccess(node, ID)
    const insider = probe(node, fixture, INSIDER)
    expect(listKinds(openings)).toEqual(insider.kinds)
    expect(['public', 'mixed'].includes(access)).toBe(insider.kinds.size > 0)
    for (const clientIp of OUTSIDERS) {
      const { kinds, reachesAllPaths, opensTcp } = probe(node, fixture, clientIp)
      expect(listKinds(openings.filter(admitsAll))).toEqual(kinds)
      expect(summary.level === 'public').toBe(reachesAllPaths || kinds.has('tcp-port'))
      expect([access === 'public', isOpenToTcpClients]).toEqual([reachesAllPaths, opensTcp])
    }
  }
  fc.assert(fc.property(endpoint, check), { numRuns: 500 })
})
