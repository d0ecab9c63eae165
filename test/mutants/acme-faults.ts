import type { Fault } from './fault.ts'

/** Faults in automatic certificates. */
export const ACME_FAULTS: readonly Fault[] = [
  {
    name: 'certificate-of-other-key-taken',
    file: 'src/server/features/acme/protocol/issued-certificate.ts',
    search: '!leaf.checkPrivateKey(createPrivateKey(key))',
    replace: 'false',
    why: 'A certificate that fits no key replaces a good one, and all handshakes fail.',
    tests: ['src/server/features/acme/protocol/issued-certificate.test.ts'],
  },
  {
    name: 'orders-outlast-lease',
    file: 'src/server/features/acme/ordering/order-lease.ts',
    search: 'LEASE_MS - MARGIN_MS',
    replace: 'LEASE_MS + MARGIN_MS',
    why: 'A node that is cut off still orders after another has taken over.',
    tests: ['src/server/features/acme/ordering/order-lease.test.ts'],
  },
  {
    name: 'tenant-takes-whole-budget',
    file: 'src/server/features/acme/ordering/weekly-budget.ts',
    search: 'Math.ceil(perDomain / 2)',
    replace: 'perDomain',
    why: "One tenant uses up the week's certificates of a domain that all share.",
    tests: ['src/server/features/acme/ordering/order-plan.test.ts'],
  },
  {
    name: 'late-renewal-advice-obeyed',
    file: 'src/server/features/acme/ordering/schedule.ts',
    search: 'Math.min(advisedMs, latestRenewalMs(certificate))',
    replace: 'advisedMs',
    why: 'A certificate expires because the authority advised a late renewal.',
    tests: ['src/server/features/acme/ordering/order-plan.test.ts'],
  },
  {
    name: 'forged-dns-response-believed',
    file: 'src/server/features/acme/dns/tsig.ts',
    search: ' || !timingSafeEqual(mac, expected)',
    replace: '',
    why: 'Anyone on the path can confirm a DNS update that never happened.',
    tests: ['src/server/features/acme/dns/tsig.test.ts'],
  },
]
