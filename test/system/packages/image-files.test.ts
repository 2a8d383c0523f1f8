/** The files that the container image takes from Debian packages. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { checkParts, debianFiles, lacksDebian } from '../../../scripts/package/image/debian.ts'

test("a package's link to a folder of the build machine brings none of its files", { skip: lacksDebian() }, (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-image-files-'))
  t.after(() => rmSync(folder, { recursive: true }))
  for (const path of ['outside', 'amd64', 'package/DEBIAN', 'package/usr/lib'])
    mkdirSync(join(folder, path), { recursive: true })
  writeFileSync(join(folder, 'outside/machine.key'), 'private')
  // Debian's openssl has such a link, to /etc/ssl/private.
  symlinkSync(join(folder, 'outside'), join(folder, 'package/usr/lib/private'))
  const control = 'Package: links\nVersion: 1\nArchitecture: all\nMaintainer: -\nDescription: -\n'
  writeFileSync(join(folder, 'package/DEBIAN/control'), control)
  execFileSync('dpkg-deb', ['--build', join(folder, 'package'), join(folder, 'amd64/links.deb')])
  process.env.PROCONSUL_IMAGE_PACKAGES = folder

  const files = debianFiles('amd64', folder)
  assert.deepEqual([...files.keys()], ['usr/lib/private', 'var/lib/dpkg/status.d/links'])
  assert.equal(files.get('usr/lib/private')!.link, join(folder, 'outside'))
})

test('the build fails if a program that comes without its dependencies lacks a library', {
  skip: lacksDebian(),
}, () => {
  const program = (name: string) =>
    [`usr/bin/${name}`, { path: '', content: readFileSync('/usr/bin/getconf') }] as const
  assert.throws(
    () => checkParts(new Map([program('busybox-static')])),
    /needs getconf from the Debian package libc-bin/,
  )
  assert.throws(() => checkParts(new Map(['busybox-static', 'getconf'].map(program))), /getconf needs libc\.so\.6/)
})
