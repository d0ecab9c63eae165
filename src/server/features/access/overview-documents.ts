import { OPENING_KINDS } from '../../ingress/access/exposure.ts'
import { accessSummarySchema } from '../../admin/api/access-summary-schema.ts'
import {
  flag,
  type InferValue,
  integer,
  list,
  object,
  optional,
  stringEnum,
  text,
} from '../../admin/api/schema.ts'
import { RULE_PROPERTIES } from './rule-documents.ts'

export const LINES_MAX = 20
export const EXAMPLES_MAX = 3

const NAME_PROPERTIES = {
  endpoint_id: text('The endpoint ID.'),
  tenant_id: text("The endpoint's tenant; empty if it has none."),
}

const openingSchema = object('AccessOpening', 'A way to reach an endpoint without credentials.', {
  kind: stringEnum(
    '`proxy`: HTTP or `piko forward`. `tls`: TLS passthrough. `forward`: the auth server ' +
      'decides, and may admit anonymous callers. `preflight`: CORS preflight requests only.',
    OPENING_KINDS,
  ),
  path: optional(text('The path prefix. Earlier rules may protect parts of it.')),
  port: optional(integer('The TCP port number.')),
  text: text('A human-readable description, including any IP allowlist.'),
  why: text('The rule or setting that admits the client, in human-readable form.'),
})

const OPENING_PROPERTIES = {
  openings: list(`The first ${LINES_MAX} openings. A block suspends them.`, openingSchema),
  openings_total: integer('The number of openings.'),
}

export const endpointAccessSchema = object('EndpointAccess', 'Who can reach an endpoint.', {
  access: accessSummarySchema,
  ...OPENING_PROPERTIES,
  restrictions: list(
    `Who is allowed where credentials are required (the last ${LINES_MAX} rules).`,
    text(''),
  ),
})

const publicEntrySchema = object('PublicEntry', 'An endpoint or pattern that has openings.', {
  ...NAME_PROPERTIES,
  pattern: flag('Whether the ID and tenant are patterns, which also cover future endpoints.'),
  network: optional(flag('True for a network, whose callers reach all targets that it allows.')),
  online: optional(flag('Whether the endpoint has a tunnel. Omitted for a pattern.')),
  access: optional(accessSummarySchema),
  ...OPENING_PROPERTIES,
})

const MATCH_PROPERTIES = {
  endpoints: list(
    `Up to ${EXAMPLES_MAX} of the endpoints.`,
    object('MatchedEndpoint', 'An endpoint that a rule applies to.', NAME_PROPERTIES),
  ),
  endpoints_total: integer(
    'The number of endpoints with a tunnel, network service or TCP port that it applies to.',
  ),
}

const ruleStatusSchema = object('AccessRuleStatus', 'An access rule and what it applies to.', {
  ...RULE_PROPERTIES,
  source: stringEnum('`sharing` is the rule that `sharing.enabled` adds. See also `implied_by`.', [
    'file',
    'api',
    'sharing',
    'implied',
  ]),
  never_applies: optional(text('Why no request can match the rule.')),
  ...MATCH_PROPERTIES,
})

export const overviewSchema = object('AccessOverview', 'What is public, and which rules apply.', {
  public: list(
    'What is reachable without credentials: patterns, then endpoints.',
    publicEntrySchema,
  ),
  public_total: integer('The number of matching `public` entries.'),
  next: optional(text('The `cursor` for the next page of `public`. Omitted on the last page.')),
  rules: list(
    'The first `limit` rules, in evaluation order, and up to `limit` ' +
      'later ones that are invalid or never apply.',
    ruleStatusSchema,
  ),
  rules_total: integer('The number of matching rules.'),
  default: object('DefaultAccess', 'What `proxy.auth` allows where no rule matches.', {
    admits: RULE_PROPERTIES.admits,
    ...MATCH_PROPERTIES,
  }),
})

export type EndpointAccessDocument = InferValue<typeof endpointAccessSchema>
export type PublicEntryDocument = InferValue<typeof publicEntrySchema>
export type RuleStatusDocument = InferValue<typeof ruleStatusSchema>
export type AccessOverviewDocument = InferValue<typeof overviewSchema>
