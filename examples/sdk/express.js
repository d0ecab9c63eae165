// An Express app, served through Piko in one line.
import { createServer } from 'node:http'
import express from 'express'
import { listen } from 'piko'

const app = express()
app.get('/hello/:name', (request, response) => {
  // As text: Express would send the caller's words as HTML.
  response.type('text').send(`hello ${request.params.name}\n`)
})

const listener = await listen('my-express-app', { logger: console })
listener.serve(createServer(app))
