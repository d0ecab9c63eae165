// Sends a fetch request through Piko. The URL's host name is the endpoint ID.
import { endpointConnector } from 'piko'
import { Agent, fetch } from 'undici'

const connect = endpointConnector()
const dispatcher = new Agent({ connect, pipelining: 0 })

const response = await fetch('http://my-hono-app/hello/you', { dispatcher })
console.log(response.status, await response.text())
