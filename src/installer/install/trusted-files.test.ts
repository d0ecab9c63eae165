import { spawnSync } from 'node:child_process'
import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { isWritableOnlyByRoot } from './file-access.ts'
import { LOCAL_MACHINE } from './machine.ts'
import { findReplaceableDirectory, isTrustedPath, ONLY_ROOT } from './trusted-files.ts'

const ACCOUNTS = {
  '/etc/group': 'staff:x:50:\nspare:x:51:\nteam:x:52:ann',
  '/etc/passwd': 'ann:x:1000:1000:',
}

/** The real file system, but `base` is not temporary, and the group staff owns /usr/local. */
function machineAt(base) {
  const patch = (stat) => (path) => {
    if (path === '/usr/local') return { uid: 0, gid: 50, mode: 0o2775 }
    return `${base}/`.startsWith(`${path}/`) ? { uid: 0, gid: 0, mode: 0o755 } : stat(path)
  }
  return { ...LOCAL_MACHINE, stat: patch(LOCAL_MACHINE.stat), read: (path) => ACCOUNTS[path] }
}

// Each script starts with the file dir/file. The answers are for a program, a file to read, and the
// programs' directory.
test.skipIf(process.getuid?.() !== 0 || process.platform !== 'linux').for([
  ['true', 'dir/file', [true, true, true]],
  ['chown 1000 dir/file', 'dir/file', [false, false, false]],
  ['chown 1000 dir', 'dir/file', [false, false, false]],
  ['chmod o+w dir/file', 'dir/file', [false, false, false]],
  ['chmod o+w dir', 'dir/file', [false, false, false]],
  // Groups
  ['chmod g+w dir', 'dir/file', [true, true, true]],
  ['chgrp 52 dir', 'dir/file', [true, true, true]],
  ['chgrp 52 dir; chmod g+w dir', 'dir/file', [false, false, false]],
  ['chgrp 53 dir; chmod g+w dir', 'dir/file', [false, false, false]],
  ['chgrp 50 dir; chmod g+w dir', 'dir/file', [false, false, true]],
  ['chgrp 51 dir; chmod g+w dir', 'dir/file', [false, false, true]],
  // ACLs
  ['setfacl -m u:1000:r dir/file', 'dir/file', [true, true, true]],
  ['setfacl -m u:1000:rw dir/file', 'dir/file', [false, false, false]],
  ['setfacl -m u:1000:rwx dir', 'dir/file', [false, false, false]],
  // Sticky directories, like /tmp and /nix/store
  ['chmod 1777 dir', 'dir/file', [false, true, false]],
  ['chmod 1777 dir', 'dir', [false, true, false]],
  ['chgrp 52 dir; chmod 1775 dir', 'dir/file', [true, true, false]],
  ['chgrp 52 dir; chmod 1775 dir', 'dir', [false, true, false]],
  ['chmod +t dir; setfacl -m u:1000:rwx dir', 'dir/file', [true, true, false]],
  // Missing paths
  ['true', 'dir/new/file', [true, false, true]],
  ['chmod o+w dir', 'dir/new', [false, false, false]],
  ['chgrp 52 dir; chmod 1775 dir', 'dir/new', [true, false, false]],
  // Symlinks
  ['ln -s dir link', 'link/file', [true, true, true]],
  ['ln -s "$PWD/dir/file" link', 'link', [true, true, true]],
  ['ln -s dir link; chown -h 1000 link', 'link/file', [true, false, true]],
  ['ln -s dir/file link; chmod o+w dir', 'link', [true, false, false]],
  ['mkdir -m 777 open; ln -s ../dir open/hop; ln -s open/hop link', 'link', [true, false, true]],
  ['ln -s dir/new link', 'link', [true, false, true]],
  ['ln -s dir/new link; chmod o+w dir', 'link', [true, false, true]],
  ['ln -s link link', 'link', [true, false, true]],
])('after "%s", only root can write %s: %j', ([script, name, answers], { skip }) => {
  const base = realpathSync(mkdtempSync(join(tmpdir(), 'piko-trust-')))
  onTestFinished(() => rmSync(base, { recursive: true }))
  const setUp = `umask 022; mkdir dir; touch dir/file; ${script}`
  const { status } = spawnSync('sh', ['-ec', setUp], { cwd: base })
  skip(status !== 0 && script.includes('setfacl'), 'setfacl does not work here')
  expect(status).toBe(0)
  const [path, machine] = [join(base, name), machineAt(base)]
  expect([
    isWritableOnlyByRoot(path, machine),
    isTrustedPath(path, ONLY_ROOT),
    findReplaceableDirectory(path, machine) === undefined,
  ]).toEqual(answers)
})
