// Serves an Express app through Piko.
import { createServer } from 'node:http'
import express from 'express'
import { listen } from 'piko'

const app = express()
app.get('/hello/:name', (request, response) => {
  // Respond with plain text. By default, Express would send this user input as HTML.
  response.type('text').send(`hello ${request.params.name}\n`)
})

const listener = await listen('my-express-app', { logger: console })
listener.serve(createServer(app))
