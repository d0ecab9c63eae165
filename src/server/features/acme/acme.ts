import { operation } from '../../admin/api/operation.ts'
import { handler } from '../../calls/call.ts'
import { recordHandler } from '../../records/record-kind.ts'
import { defineFeature } from '../feature.ts'
import { DIRECTORY, HAS_CHALLENGE } from './calls.ts'
import { type CertificatesDocument, certificateList } from './certificate-documents.ts'
import { ManagerSwitch } from './manager-switch.ts'
import { ACCOUNT, CERTIFICATE, CHALLENGE, PROGRESS } from './records.ts'
import { serving } from './serving/serving.ts'

interface Source {
  list(): CertificatesDocument
}

const listCertificates = operation({
  id: 'listCertificates',
  method: 'GET',
  path: '/certificates',
  scope: 'read',
  summary: 'The automatic certificates, and the state of their orders.',
  response: certificateList,
  respond: (source: Source) => source.list(),
})

/** Automatic certificates (RFC 8555): one node orders them, and every process serves them. */
export const acme = defineFeature({
  operations: [listCertificates],
  build: (node, primary) => {
    const { records } = node
    const manager = primary && new ManagerSwitch(node, primary)
    const { parts, challengeHandler } = serving(records)
    return {
      ...parts,
      list: () => manager?.list() ?? { certificates: [] },
      handlers: [
        handler(DIRECTORY, () => manager?.directory ?? ''),
        handler(HAS_CHALLENGE, ({ key, keyAuthorization }) => {
          return records.get(CHALLENGE, key)?.value.keyAuthorization === keyAuthorization
        }),
      ],
      recordHandlers: [
        recordHandler(CERTIFICATE, () => {}),
        challengeHandler,
        recordHandler(ACCOUNT, () => {}),
        recordHandler(PROGRESS, () => {}),
      ],
      load: async () => manager?.load(),
      start: async () => manager?.start(),
      leave: () => manager?.stop(),
      flush: async () => manager?.stopped,
    }
  },
})
