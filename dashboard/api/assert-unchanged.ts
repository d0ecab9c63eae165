import type { ApiClient } from './api-client.ts'

/**
 * Rejects if an object is no longer the version that a form or question shows. `getVersion` finds
 * the current version in the response to `path`. The API has no conditional writes, so call this
 * just before the write.
 */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- types the response
export async function assertUnchanged<Document>(
  api: ApiClient,
  path: string,
  shown: unknown,
  getVersion: (document: Document) => unknown,
): Promise<void> {
  const current = getVersion(await api.call<Document>('GET', path))
  if (JSON.stringify(current) !== JSON.stringify(shown))
    throw new Error('this was changed or deleted in the meantime; cancel, and review it')
}
