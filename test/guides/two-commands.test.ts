import { expect, test } from 'vitest'
import { whyNoNamespaces } from '../support/network/network-namespaces.ts'
import { PEBBLE_SKIP_REASON } from '../support/tls/pebble.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { DOMAIN, publicMachine } from './public-machine.ts'

/** `piko init` and all that it prints, on a machine of the test's own with ports 443 and 80. */

skipTestsIf(whyNoNamespaces() ?? PEBBLE_SKIP_REASON)

test(
  'piko init and the commands that it prints set up trusted HTTPS that requires a token',
  { timeout: 300_000 },
  async () => {
    const { shell, pebble } = await publicMachine()
    const init = `piko init --domain ${DOMAIN} --email ops@example.com ${pebble}`
    const printed = await shell.until(init, `*.${DOMAIN}.`)
    const commands = Array.from(printed.matchAll(/^ {4}(\S.*)$/gm), ([, command = '']) => command)
    expect(commands).toHaveLength(9)
    const [server, login, doctor, agentToken, agent, clientToken, curl, open, userToken] = commands

    await shell.begin(server.replace(/^sudo (.*) install /, '$1 '))
    await shell.until(login)
    expect(await shell.until(doctor, 'No problems found.')).toMatch(/ok +dns +\*\.piko/)
    await shell.until(agentToken)
    await shell.begin(agent)
    await shell.until(clientToken)
    await shell.until(curl, 'hello')

    const anonymous = `curl -sSL -o /dev/null -w '%{http_code} %{scheme}' http://my-app.${DOMAIN}`
    expect((await shell.run(anonymous)).output).toBe('401 HTTPS')
    const list = 'piko certificate list'
    expect((await shell.run(list)).output).toMatch(/^my-app\.piko\.example\.com +valid /m)
    await shell.until(open, 'my-app')
    await shell.until(anonymous, '200 HTTPS')

    // A tenant without a domain has no host name of its own, and must not need a certificate.
    await shell.until('piko tenant create acme')
    const terms = "--tenant acme --names 'acme-*' --shared acme --allow 127.0.0.1:3000"
    const steps = await shell.until(`piko join-key create ${terms} > join.key`)
    const agentArguments = steps.split('sh -s --')[1].replaceAll('\\\n', '').trim()
    await shell.begin(`piko agent ${agentArguments} --url https://${DOMAIN} --state-dir acme`)
    await shell.until('piko service create orders --tenant acme --via acme --target 127.0.0.1:3000')
    const [call] = /curl .*/.exec(await shell.until('piko endpoint get orders --tenant acme'))
    const [keyFlag] = /--key-file \S+/.exec(clientToken)
    await shell.until(`TOKEN=$(piko token create ${keyFlag} --tenant acme --connect orders)`)
    await shell.until(call, 'hello')

    await shell.until(userToken)
    const statusUrl = `https://${DOMAIN}/piko/v1/upstream/public-ann--3000/status`
    const status = `curl --http1.1 -H "Authorization: Bearer $(cat ann.token)" ${statusUrl}`
    await shell.until(status, '"certificate":"pending"')

    // Ann has an empty home directory. The CA is paused, so that her certificate stays pending.
    await shell.until('mkdir ann && export HOME=$PWD/ann && kill -STOP $pebble_pid')
    const [, userLogin, share] = /They run "(.+)", then "(.+)"/.exec(printed)!
    await shell.until(userLogin, 'Logged in as ann.')
    const screen = await shell.begin(share)
    await expect.poll(screen).toContain('the certificate is still being issued')
    const url = `https://public-ann--3000.${DOMAIN}`
    expect(screen()).toContain(`${url} -> http://localhost:3000`)
    await shell.until('kill -CONT $pebble_pid')
    await shell.until(status, '"certificate":"ready"')
    await shell.until(`curl --connect-to ::${DOMAIN}: ${url}`, 'hello')
    await expect.poll(screen).toMatch(/200 .* GET +\//)
  },
)
