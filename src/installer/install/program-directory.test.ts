import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { LOCAL_MACHINE } from './machine.ts'
import { planProgramDirectory } from './program-directory.ts'
import { SERVER_SERVICE_NAMES } from './service-names.ts'
import { formatSteps } from './systemd.ts'
import { planUninstall } from './uninstall-plan.ts'
import { INSTALL_MARKER } from './unit-file.ts'

const [LIB, LIBEXEC] = ['usr/local/lib/piko', 'usr/local/libexec/piko']
const UNITS = 'etc/systemd/system'

/** A machine in a temporary directory, in which root owns every file. */
function machineAfter(script) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'piko-layout-')))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const run = (text) => execFileSync('sh', ['-ec', `umask 022; ${text}`], { cwd: root })
  run(`chmod 755 .; mkdir -p ${UNITS} usr/local/lib usr/local/bin; ${script}`)
  const metadata = (method) => (path) => {
    const stats = LOCAL_MACHINE[method](root + path)
    return stats && Object.assign(stats, { uid: 0, gid: 0 })
  }
  return {
    root,
    stat: metadata('stat'),
    lstat: metadata('lstat'),
    realPath: (path) => LOCAL_MACHINE.realPath(root + path).slice(root.length),
    list: (path) => LOCAL_MACHINE.list(root + path),
    read: (path) => LOCAL_MACHINE.read(root + path),
    apply: (steps) => run(formatSteps(steps).replaceAll(' /', ' ./')),
  }
}

describe.skipIf(process.platform !== 'linux')("the programs' directory", () => {
  const SELINUX = 'mkdir -p sys/fs/selinux; touch sys/fs/selinux/enforce'
  const LEFTOVER = `mkdir ${LIB}; echo old > ${LIB}/node`

  test.each([
    ['true', LIBEXEC],
    ['rmdir usr/local/lib', LIBEXEC],
    ['chmod o+w usr/local', LIBEXEC],
    [`ln -s ../libexec/piko ${LIB}`, LIBEXEC],
    [
      'mkdir var; mv usr/local var/usrlocal; ln -s ../var/usrlocal usr/local',
      'var/usrlocal/libexec/piko',
    ],
    ['mv usr/local/lib data; ln -s ../../data usr/local/lib', LIBEXEC],
    [`mkdir data; ln -s ../../../data ${LIB}; ${SELINUX}`, 'data'],
    ['mkdir -m 777 usr/local/libexec', LIB],
    ['mkdir -m 700 usr/local/libexec', LIB],
    [`mkdir usr/local/libexec; touch ${LIBEXEC}; chmod 755 ${LIBEXEC}`, LIB],
    [LEFTOVER, LIB],
    [`${LEFTOVER}; ${SELINUX}`, LIBEXEC],
    [`${LEFTOVER}; ${SELINUX}; touch ${LIB}/notes`, LIB],
    [`${LEFTOVER}; ${SELINUX}; chmod o+w ${LIB}`, LIB],
    [`${LEFTOVER}; ${SELINUX}; echo ExecStart=/${LIB}/x > ${UNITS}/piko-server.service`, LIB],
  ])('after "%s" is %s', (script, directory) => {
    const machine = machineAfter(script)
    const node = machine.read(`/${LIB}/node`)
    machine.apply(planProgramDirectory(machine))
    expect(machine.realPath(`/${LIB}`)).toBe(`/${directory}`)
    expect(machine.read(`/${LIB}/node`)).toEqual(node)
    expect(planProgramDirectory(machine)).toEqual([])
  })

  test('is not replaced if it is a symlink to a missing disk', () => {
    const machine = machineAfter(`ln -s ../../../mnt/piko ${LIB}`)
    expect(() => planProgramDirectory(machine)).toThrow('which does not exist')
  })

  const COMMAND = 'usr/local/bin/piko'
  const INSTALLED = `mkdir ${LIB}; touch ${LIB}/node ${LIB}/piko
    printf '#!/bin/sh\\nexec /${LIB}/node /${LIB}/piko "$@"\\n' > ${COMMAND}
    printf '${INSTALL_MARKER}\\nExecStart=/${LIB}/x' > ${UNITS}/piko-server.service`
  const unit = (name, text) => `mkdir -p $(dirname ${name}); echo '${text}' > ${name}`

  test.each([
    ['true', []],
    [unit(`${UNITS}/piko-server.service.d/a.conf`, `ExecStartPre=/${COMMAND}`), []],
    [unit('run/systemd/system/piko-probation@a.service', `ExecStart=/${LIB}/x`), []],
    [unit(`${UNITS}/backup.service`, 'ExecStart=/bin/tar c /var/lib/piko .'), []],
    [`echo executable > ${COMMAND}`, [COMMAND]],
    [`touch usr/node; ln -sf ../../../node ${LIB}/node`, [COMMAND, `${LIB}/node`]],
    ...[
      unit(`${UNITS}/piko-agent@a.service`, `ExecStart=/${LIB}/piko-agent@a.a/piko`),
      unit(`${UNITS}/piko-agent@.service`, `ExecStart=/${COMMAND} agent start`),
      unit(`${UNITS}/app.service.d/a.conf`, `ExecStart=/${LIBEXEC}/node app.js`),
      unit('usr/lib/systemd/system/forward.service', 'ExecStart=-piko forward'),
    ].map((script) => [script, [COMMAND, `${LIB}/node`]]),
  ])('after "%s", an uninstall keeps %j', (script, kept) => {
    const machine = machineAfter(`${INSTALLED}; ${String(script)}`)
    const { steps, summary } = planUninstall(SERVER_SERVICE_NAMES, machine)
    machine.apply(steps.filter(({ command }) => command[0] === 'rm'))
    const paths = [COMMAND, `${LIB}/node`]
    expect(paths.filter((path) => existsSync(join(machine.root, path)))).toEqual(kept)
    expect(summary.includes('piko was kept')).toBe(kept.includes(COMMAND))
    expect(summary.includes('Node.js')).toBe(kept.length < 2)
  })
})
