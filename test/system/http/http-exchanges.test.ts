import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { startShared } from '../../support/runner/clean-up.ts'
import { ABORT_CASES } from '../../support/exchanges/abort-cases.ts'
import { BODY_CASES } from '../../support/exchanges/body-cases.ts'
import type { ExchangeCases } from '../../support/exchanges/exchange-case.ts'
import { PROTOCOLS } from '../../support/exchanges/exchange-client.ts'
import { FLOW_CASES } from '../../support/exchanges/flow-cases.ts'
import { FORM_CASES } from '../../support/exchanges/form-cases.ts'
import { forwardsAs, HEAD_CASES } from '../../support/exchanges/head-cases.ts'
import { LOGIN_CASES, loginIs, VIA } from '../../support/exchanges/login-cases.ts'
import { RECORD_CASES } from '../../support/exchanges/record-cases.ts'
import { REUSE_CASES } from '../../support/exchanges/reuse-cases.ts'
import {
  LEAVING_NODE_CASES,
  ROUTING_CASES,
  UNUSUAL_ENDPOINT_CASES,
  UNUSUAL_ENDPOINTS,
} from '../../support/exchanges/routing-cases.ts'
import {
  idle,
  startFixture,
  startSite,
  type Place,
  type Site,
  type SiteOptions,
} from '../../support/exchanges/fixture.ts'
import {
  AGENT_TIMEOUT_CASES,
  NODE_TIMEOUT_CASES,
  READ_TIMEOUT_CASES,
  SHORT,
} from '../../support/exchanges/timeout-cases.ts'
import { WEBSOCKET_CASES } from '../../support/exchanges/websocket-cases.ts'
import { WORKERS } from '../../support/piko/piko.ts'

/**
 * The table of HTTP behaviour. Each case runs once per client protocol, both on the local node and
 * relayed. `-t 'HTTP/2.*relayed.*a 204'` selects by protocol, upstream location and name.
 */

/** Cases that share two nodes, an agent and a service, one after the other. */
interface Group extends SiteOptions {
  readonly cases: ExchangeCases
  readonly places?: readonly Place[]
  /** Its cases stop a node, so that each needs its own. */
  readonly stopsNodes?: boolean
  /** Its cases only wait for a deadline and start nothing, so that they can wait together. */
  readonly concurrent?: boolean
}

const NODES = ['local node', 'relayed'] as const
const WEBSOCKETS = '--proxy.http2.websocket=true'
const TRUSTED = '--proxy.trusted-proxies=127.0.0.0/8'
const ALWAYS = '--proxy.connection-auth=always'

const GROUPS: Readonly<Record<string, Group>> = {
  'default settings': {
    cases: {
      ...HEAD_CASES,
      ...BODY_CASES,
      ...FLOW_CASES,
      ...ABORT_CASES,
      ...REUSE_CASES,
      ...ROUTING_CASES,
      ...AGENT_TIMEOUT_CASES,
    },
  },
  'WebSockets, logs and logins': {
    flags: [WEBSOCKETS],
    cases: { ...WEBSOCKET_CASES, ...RECORD_CASES, ...LOGIN_CASES },
  },
  'unusual message syntax': {
    flags: [WEBSOCKETS],
    places: [...NODES, 'SDK listener'],
    cases: FORM_CASES,
  },
  'unusual endpoints': { endpointIds: UNUSUAL_ENDPOINTS, cases: UNUSUAL_ENDPOINT_CASES },
  'a short timeout': { flags: [WEBSOCKETS, `--proxy.timeout=${SHORT}`], cases: NODE_TIMEOUT_CASES },
  'a short read timeout': {
    flags: [`--proxy.http.read-timeout=${SHORT}`],
    concurrent: true,
    cases: READ_TIMEOUT_CASES,
  },
  'a draining node': { flags: ['--grace-period=1m'], stopsNodes: true, cases: LEAVING_NODE_CASES },
  'forwarded: append': {
    flags: ['--proxy.forwarded=append'],
    cases: {
      'keeps only X-Forwarded-For': forwardsAs('1.2.3.4, 127.0.0.1', 'a.example', 'http'),
    },
  },
  'a trusted proxy': {
    flags: [TRUSTED],
    cases: {
      'keeps X-Forwarded-* headers': forwardsAs('1.2.3.4, 127.0.0.1', 'shop.example', 'https'),
      'does not pin NTLM logins': loginIs('unbound', {}),
    },
  },
  'connection_auth: always': {
    flags: [ALWAYS],
    cases: { 'pins NTLM logins despite a Via header': loginIs('bound', VIA) },
  },
  'connection_auth: always, a trusted proxy': {
    flags: [ALWAYS, TRUSTED],
    cases: { 'pins NTLM logins': loginIs('bound', {}) },
  },
  'connection_auth: off': {
    flags: ['--proxy.connection-auth=off'],
    cases: { 'does not pin NTLM logins': loginIs('unbound', {}) },
  },
}

/**
 * With workers, a request on the local node may pass from one worker to another, and the log says
 * so. Only the first group runs then, without the case about the tunnels of one process.
 */
const RUN_GROUPS = Object.entries(GROUPS).slice(0, WORKERS > 1 ? 1 : undefined)
const OF_ONE_PROCESS = 'requests are balanced round-robin across upstreams'

describe.each(RUN_GROUPS)('HTTP exchanges: %s', (_group, group) => {
  const { cases, places = NODES, stopsNodes = false, concurrent = false } = group
  let site: Site
  const before = stopsNodes ? beforeEach : beforeAll
  before(async () =>
    startShared(async () => {
      site = await startSite(group)
    }),
  )

  describe.each(PROTOCOLS)('over %s', { concurrent }, (protocol) => {
    describe.each(places)('upstream location: %s', (place) => {
      if (!stopsNodes) afterAll(async () => idle(site))

      test.for(Object.entries(cases))('%s', async ([name, run], context) => {
        const { skip } = context
        if (WORKERS > 1 && name === OF_ONE_PROCESS) skip('a worker prefers its tunnels')
        expect.hasAssertions()
        if (!concurrent) context.onTestFinished(async () => site.service.clear())
        await run(await startFixture(site, protocol, place, context))
      })
    })
  })
})
