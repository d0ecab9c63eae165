// Serves a Hono app through Piko. Any handler that takes a Request and returns a Response works.
import { Hono } from 'hono'
import { serve } from 'piko'

const app = new Hono()
app.get('/hello/:name', (context) => context.text(`hello ${context.req.param('name')}\n`))

await serve('my-hono-app', app.fetch, { logger: console })
