import type { JSX } from 'preact'
import type { CapturedRequestDocument } from '#server/features/inspector/capture-operations.ts'
import type { RequestsDocument } from '#server/features/inspector/request-operations.ts'
import type { AddressesDocument } from '#server/features/nodes/addresses.ts'
import type { ClusterDocument } from '#server/features/nodes/cluster-operations.ts'
import { useDocument } from '../app.ts'
import { saveFile } from '../parts/save-file.ts'
import { describeMissingNodes } from '../parts/state.tsx'
import { serializeHar } from './har.ts'

interface SaveHarProps {
  /** The file name, without its extension. */
  readonly name: string
  readonly requests: readonly CapturedRequestDocument[]
  readonly missingNodes: RequestsDocument['missing_nodes']
}

/** A button that downloads requests as an HTTP Archive. */
export function SaveHar({ name, requests, missingNodes }: SaveHarProps): JSX.Element {
  const { version = '' } = useDocument<ClusterDocument>('/cluster', 2_000).value ?? {}
  const { proxy } = useDocument<AddressesDocument>('/addresses', 60_000).value ?? {}
  // Nodes do not record the scheme of each request.
  const scheme = proxy?.tls || proxy?.url?.startsWith('https:') ? 'https' : 'http'
  const save = (): void => {
    const comment = describeMissingNodes(missingNodes)
    const fileName = `${name.replaceAll(/[^\w.-]+/g, '-')}.har`
    saveFile(fileName, serializeHar(requests, { version, scheme, comment }))
  }
  return (
    <button type="button" disabled={requests.length === 0 || !proxy} onClick={save}>
      Save as HAR
    </button>
  )
}
