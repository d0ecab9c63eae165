import type { Mutant } from './mutant.ts'

const ACME = 'src/server/features/acme'
const ZONES = {
  file: `${ACME}/name-server/challenge-zones.ts`,
  tests: [`${ACME}/name-server/challenge-zones.test.ts`],
}
const LIMITS = {
  file: `${ACME}/name-server/query-limits.ts`,
  tests: [`${ACME}/name-server/query-limits.test.ts`],
}
const OF_PLAN = [`${ACME}/ordering/order-plan.test.ts`]

/** Mutants in the name server for delegated challenges, and in the choice of wildcards. */
export const ZONE_MUTANTS: readonly Mutant[] = [
  {
    name: 'dns-any-zone-answered',
    ...ZONES,
    search: '!this.zones.names.has(zone) || ',
    replace: '',
    why: 'The node claims to be the authority for names that nobody delegated to it.',
  },
  {
    name: 'dns-challenge-in-every-zone',
    ...ZONES,
    search: 'value.zone === zone',
    replace: 'value.zone !== ""',
    why: "The challenge of one domain is published in another's zone.",
  },
  {
    name: 'dns-response-answered',
    ...ZONES,
    search: '(bytes.readUInt16BE(2) & FLAG.response) !== 0',
    replace: 'false',
    why: 'One forged datagram makes two name servers answer each other without end.',
  },
  {
    name: 'dns-answers-cached',
    ...ZONES,
    search: 'const TTL_SECONDS = 0',
    replace: 'const TTL_SECONDS = 60',
    why: "The authority's resolver validates a new attempt with the value of the last one.",
  },
  {
    name: 'dns-dot-splits-label',
    ...ZONES,
    file: `${ACME}/dns/dns-message.ts`,
    search: "label.replaceAll('.', ",
    replace: "label.replaceAll('..', ",
    why: 'A label with a dot passes for the zone, and gets its records.',
  },
  {
    name: 'dns-flood-amplified',
    ...LIMITS,
    search: "? 'truncated' : 'udp'",
    replace: "? 'udp' : 'udp'",
    why: 'Forged queries make the node send larger answers to a victim, at any rate.',
  },
  {
    name: 'dns-flood-closes-tcp',
    ...LIMITS,
    search: 'this.tcpCounter.add(nowMs)',
    replace: 'this.udpCounter.add(nowMs)',
    why: 'A flood of forged datagrams also keeps resolvers out over TCP.',
  },
  {
    name: 'dns-quiet-connection-dropped',
    file: `${ACME}/name-server/name-server.ts`,
    search: 'counts.get(clientAddress) !== highestCount',
    replace: 'highestCount === 0',
    why: "A client with many connections pushes out that of the authority's resolver.",
    tests: [`${ACME}/name-server/name-server.test.ts`],
  },
  {
    name: 'undelegated-domain-gets-wildcard',
    file: `${ACME}/settings.ts`,
    search: 'const domains = getDelegation(config)?.domains',
    replace: 'const domains = getDelegation(config)?.domains.concat(name.slice(2))',
    why: 'The orders for a wildcard fail for ever, and its endpoints wait for them.',
    tests: OF_PLAN,
  },
  {
    name: 'failing-wildcard-covers-names',
    file: `${ACME}/ordering/wanted-names.ts`,
    search: '!shouldFallBackToPerHost(readStatus(sources, name), nowMs)',
    replace: 'true',
    why: 'A missing NS record leaves all endpoints without HTTPS.',
    tests: OF_PLAN,
  },
  {
    name: 'valid-wildcard-given-up',
    file: `${ACME}/ordering/wanted-names.ts`,
    search: 'getRenewalDeadlineMs(certificate) > nowMs',
    replace: 'false',
    why: 'A few failed renewals publish the names of all endpoints, and spend the budget.',
    tests: OF_PLAN,
  },
]
