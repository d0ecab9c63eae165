import { operation } from '../../admin/api/operation.ts'
import { timeText } from '../../admin/api/schema.ts'
import { recordHandler } from '../../records/record-kind.ts'
import { defineFeature, type NodeServices } from '../feature.ts'
import { CERTIFICATE_STATES, certificateList } from './certificate-documents.ts'
import { CERTIFICATE } from './records.ts'
import { serving } from './serving/serving.ts'
import { usesAcme } from './settings.ts'

const listCertificates = operation({
  id: 'listCertificates',
  method: 'GET',
  path: '/certificates',
  scope: 'read',
  summary: 'The automatic certificates, and the state of their orders.',
  response: certificateList,
  respond: ({ records, config }: Pick<NodeServices, 'records' | 'config'>) => ({
    directory: usesAcme(config) ? config.acme.directory : undefined,
    certificates: records.list(CERTIFICATE).map(({ key, value }) => ({
      name: key,
      state: 'valid' as const,
      source: 'settings' as const,
      issued: timeText(value.notBeforeMs),
      expires: timeText(value.notAfterMs),
      failures: 0,
    })),
  }),
})

/** Automatic certificates (RFC 8555): one node orders them, and every process serves them. */
export const acme = defineFeature({
  operations: [listCertificates],
  build: (node, primary) => {
    const { records, config, metrics } = node
    if (primary !== undefined && usesAcme(config)) {
      metrics.gauge('piko_acme_certificates', 'Names with automatic certificates, by state.', () =>
        CERTIFICATE_STATES.map((state) => {
          return {
            labels: { state },
            value: state === 'valid' ? records.list(CERTIFICATE).length : 0,
          }
        }),
      )
    }
    const { parts, challengeHandler } = serving(records)
    return {
      ...parts,
      records,
      config,
      recordHandlers: [recordHandler(CERTIFICATE, () => {}), challengeHandler],
    }
  },
})
