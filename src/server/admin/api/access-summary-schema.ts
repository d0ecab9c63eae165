import { ACCESS_LEVELS } from '../../ingress/access/exposure.ts'
import { ACCESS_METHOD_NAMES } from '../../ingress/access/rules/settings.ts'
import { flag, list, object, stringEnum } from './schema.ts'

export const accessSummarySchema = object(
  'AccessSummary',
  'Who can reach an endpoint through this node.',
  {
    level: stringEnum(
      'The widest access by any protocol, including TCP ports. `partly-public`: some paths need ' +
        'no credentials. `allowlist`: some client addresses need no credentials.',
      ACCESS_LEVELS,
    ),
    methods: list(
      'The methods accepted where access is not public.',
      stringEnum('', ACCESS_METHOD_NAMES),
    ),
    client_certificate: flag('Whether the proxy port also requires a client certificate.'),
  },
)
