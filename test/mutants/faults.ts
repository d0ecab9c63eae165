import type { Fault } from './fault.ts'
import { ACCESS_FAULTS } from './access-faults.ts'
import { ACME_FAULTS } from './acme-faults.ts'
import { ADDRESS_FAULTS } from './address-faults.ts'
import { EMPTY_FAULTS } from './empty-faults.ts'
import { ENROLLMENT_FAULTS } from './enrollment-faults.ts'
import { EVENT_FAULTS } from './event-faults.ts'
import { FEATURE_FAULTS } from './feature-faults.ts'
import { GOSSIP_FAULTS } from './gossip-faults.ts'
import { HTTP2_FAULTS } from './http2-faults.ts'
import { LINK_FAULTS } from './link-faults.ts'
import { LOGIN_FAULTS } from './login-faults.ts'
import { NEIGHBOUR_FAULTS } from './neighbour-faults.ts'
import { OAUTH_FAULTS } from './oauth-faults.ts'
import { OUTAGE_FAULTS } from './outage-faults.ts'
import { PATH_FAULTS } from './path-faults.ts'
import { PROTOCOL_FAULTS } from './protocol-faults.ts'
import { READINESS_FAULTS } from './readiness-faults.ts'
import { RECORD_FAULTS } from './record-faults.ts'
import { ROUTING_FAULTS } from './routing-faults.ts'
import { TOKEN_FAULTS } from './token-faults.ts'
import { ZONE_FAULTS } from './zone-faults.ts'

/** All faults of `npm run mutants`. Each was planted, and a test of its `tests` failed. */
export const FAULTS: readonly Fault[] = [
  ...GOSSIP_FAULTS,
  ...FEATURE_FAULTS,
  ...ROUTING_FAULTS,
  ...RECORD_FAULTS,
  ...READINESS_FAULTS,
  ...EVENT_FAULTS,
  ...PROTOCOL_FAULTS,
  ...OUTAGE_FAULTS,
  ...NEIGHBOUR_FAULTS,
  ...TOKEN_FAULTS,
  ...ACCESS_FAULTS,
  ...ADDRESS_FAULTS,
  ...EMPTY_FAULTS,
  ...LINK_FAULTS,
  ...LOGIN_FAULTS,
  ...OAUTH_FAULTS,
  ...PATH_FAULTS,
  ...ACME_FAULTS,
  ...ZONE_FAULTS,
  ...ENROLLMENT_FAULTS,
  ...HTTP2_FAULTS,
]
