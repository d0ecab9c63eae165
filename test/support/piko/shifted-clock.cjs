// For `node --require`: moves `Date` ahead by the milliseconds in the file that CLOCK_FILE names.
const { readFileSync } = require('node:fs')

const SystemDate = Date
const now = () => SystemDate.now() + Number(readFileSync(process.env.CLOCK_FILE, 'utf8'))

globalThis.Date = new Proxy(SystemDate, {
  construct: (_, values, made) =>
    Reflect.construct(SystemDate, values.length > 0 ? values : [now()], made),
  get: (_, name) => (name === 'now' ? now : SystemDate[name]),
})
