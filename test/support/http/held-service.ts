import { onTestFinished } from 'vitest'
import { HttpService } from './http-service.ts'

/** Starts a service that holds its response to `/slow` until the test calls `release`. */
export async function startHeldService(): Promise<{ service: HttpService; release: () => void }> {
  let release = (): void => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  const service = await HttpService.start(async (request, response) => {
    if (request.url === '/slow') await released
    response.end('served')
  })
  onTestFinished(async () => service.close())
  return { service, release }
}
