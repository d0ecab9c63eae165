// Exposes a service that already listens on a local port.
import { forward } from 'piko'

const port = Number(process.env.PORT ?? 3000)
await forward('my-service', port, { logger: console })
