import { spawnSync } from 'node:child_process'
import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { LOCAL_MACHINE } from './machine.ts'
import { findUntrustedEntry, getRootWriters, isTrustedPath } from './trusted-files.ts'

const ACCOUNTS = {
  '/etc/group': 'staff:x:50:\nspare:x:51:\nteam:x:52:ann',
  '/etc/passwd': 'ann:x:1000:1000:',
}

/** The real file system, but `base` is not temporary, and the group staff owns /usr/local. */
function machineAt(base) {
  const patch = (method) => (path) => {
    if (path === '/usr/local') return { uid: 0, gid: 50, mode: 0o2775 }
    return `${base}/`.startsWith(`${path}/`)
      ? { uid: 0, gid: 0, mode: 0o755 }
      : LOCAL_MACHINE[method](path)
  }
  const [stat, lstat] = ['stat', 'lstat'].map(patch)
  return { ...LOCAL_MACHINE, stat, lstat, read: (path) => ACCOUNTS[path] }
}

// Each script starts with the file dir/file. The first answer is for a path that root will run
// later, and may have to create. The second is for a file that root reads now.
test.for([
  ['true', 'dir/file', [true, true]],
  ['chown 1000 dir/file', 'dir/file', [false, false]],
  ['chown 1000 dir', 'dir/file', [false, false]],
  ['chmod o+w dir/file', 'dir/file', [false, false]],
  ['chmod o+w dir', 'dir/file', [false, false]],
  // Groups
  ['chmod g+w dir', 'dir/file', [true, true]],
  ['chgrp 52 dir', 'dir/file', [true, true]],
  ['chgrp 52 dir; chmod g+w dir', 'dir/file', [false, false]],
  ['chgrp 53 dir; chmod g+w dir', 'dir/file', [false, false]],
  // This group has no members, and could already replace the programs.
  ['chgrp 50 dir; chmod g+w dir', 'dir/file', [true, true]],
  // Also empty, but a unit's SupplementaryGroups= could give it to a service.
  ['chgrp 51 dir; chmod g+w dir', 'dir/file', [false, false]],
  // ACLs
  ['setfacl -m u:1000:r dir/file', 'dir/file', [true, true]],
  ['setfacl -m u:1000:rw dir/file', 'dir/file', [false, false]],
  ['setfacl -m u:1000:rwx dir', 'dir/file', [false, false]],
  // Sticky directories, like /tmp and /nix/store
  ['chmod 1777 dir', 'dir/file', [false, true]],
  // Others can add entries to the directory itself.
  ['chmod 1777 dir', 'dir', [false, false]],
  ['chgrp 52 dir; chmod 1775 dir', 'dir/file', [true, true]],
  ['chgrp 52 dir; chmod 1775 dir', 'dir', [false, false]],
  ['chmod +t dir; setfacl -m u:1000:rwx dir', 'dir/file', [true, true]],
  // Missing paths
  ['true', 'dir/new/file', [true, false]],
  ['chmod o+w dir', 'dir/new', [false, false]],
  // The group could create it first.
  ['chgrp 52 dir; chmod 1775 dir', 'dir/new', [false, false]],
  // Symlinks: each one counts, and so does each directory on the way to its target.
  ['ln -s dir link', 'link/file', [true, true]],
  ['ln -s "$PWD/dir/file" link', 'link', [true, true]],
  ['ln -s dir link; chown -h 1000 link', 'link/file', [false, false]],
  ['ln -s dir/file link; chmod o+w dir', 'link', [false, false]],
  ['mkdir -m 777 open; ln -s ../dir open/hop; ln -s open/hop link', 'link', [false, false]],
  ['ln -s dir/new link', 'link', [true, false]],
  ['ln -s dir/new link; chmod o+w dir', 'link', [false, false]],
  ['ln -s link link', 'link', [false, false]],
])('after "%s", only root can write %s: %j', ([script, name, answers], { skip }) => {
  skip(process.getuid?.() !== 0 || process.platform !== 'linux', 'needs root on Linux')
  const base = realpathSync(mkdtempSync(join(tmpdir(), 'piko-trust-')))
  onTestFinished(() => rmSync(base, { recursive: true }))
  const setUp = `umask 022; mkdir dir; touch dir/file; ${String(script)}`
  const { status } = spawnSync('sh', ['-ec', setUp], { cwd: base })
  skip(status !== 0 && script.includes('setfacl'), 'setfacl does not work here')
  expect(status).toBe(0)
  const [path, machine] = [join(base, name), machineAt(base)]
  expect([
    findUntrustedEntry(path, machine) === undefined,
    isTrustedPath(path, getRootWriters(machine)),
  ]).toEqual(answers)
})
