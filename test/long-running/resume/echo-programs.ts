import { connect, createServer } from 'node:net'
import { createInterface } from 'node:readline'
import { WebSocketServer } from 'ws'
import { launchChromium } from '../../support/pages/browser.ts'

// Echo services and their clients, as programs that can run in a network namespace.

const [role, host, portText] = process.argv.slice(2)
const port = Number(portText)

if (role === 'tcp-service') logEvents(createServer((peer) => peer.pipe(peer)).listen(port, host))
if (role === 'tcp-client') process.stdin.pipe(connect(port, host)).pipe(process.stdout)
if (role === 'websocket-service') serveWebSockets()
if (role === 'websocket-client') await runBrowser()

function logEvents(server): void {
  for (const event of ['listening', 'connection']) server.on(event, () => console.log(event))
}

function serveWebSockets(): void {
  const server = new WebSocketServer({ host, port })
  server.on('connection', (peer) =>
    peer.on('message', (data) => peer.send(data, { binary: false })),
  )
  logEvents(server)
}

async function runBrowser(): Promise<void> {
  const browser = await launchChromium(`MAP *.piko.test ${host}`)
  const page = await browser.newPage()
  const authority = `websocket.piko.test:${port}`
  await page.goto(`http://${authority}`)
  await page.evaluate(`new Promise((resolve, reject) => {
    window.socket = new WebSocket('ws://${authority}')
    Object.assign(socket, { onopen: resolve, onclose: reject })
  })`)
  for await (const line of createInterface({ input: process.stdin })) {
    const reply = await page.evaluate(`new Promise((resolve, reject) => {
      Object.assign(socket, { onmessage: ({ data }) => resolve(data), onclose: reject })
      socket.send(${JSON.stringify(line)})
    })`)
    console.log(reply)
  }
  await browser.close()
}
