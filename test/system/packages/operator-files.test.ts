/**
 * The Debian package's scripts keep an operator's files, wherever links and mounts put them. dpkg runs the real scripts
 * in an isolated root, from a package without the executable, which they do not run.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { debianPackageOf } from '../../../scripts/package/deb.ts'
import { serviceFiles, source } from '../../../scripts/package/linux/description.ts'
import { namespace } from './isolated-root.ts'

/** As much of the take-over as the scripts use: Consul has run if its database is newer than the settings. */
const FIND = `#!/bin/sh
db=/opt/consul/raft/raft.db
[ -e $db ] && ! [ /etc/default/proconsul -nt $db ] && echo /opt/consul
`

const packageOf = (Version: string) =>
  debianPackageOf({ ...serviceFiles('#!/bin/sh\n'), '/usr/sbin/proconsul-take-over': FIND }, { Version })

const INSTALL = 'dpkg --install /mnt/1.deb'
const UPGRADE = 'dpkg --install /mnt/2.deb'
const PURGE = 'dpkg --purge proconsul'

/** The operator began with the packaged file, and left its first line. */
/** It hides what this machine has in /srv. */
const VOLUME = `mount -t tmpfs -o mode=755 none /srv
mkdir -p /srv/config /srv/data
printf '# Made by the package proconsul\\nencrypt = "mine"\\n' > /srv/config/consul.hcl
echo MINE=1 > /srv/config/consul.env
echo mine > /srv/data/node-id`

const LAYOUTS = {
  'linked directories': 'ln -s /srv/config /etc/consul.d; ln -s /srv/data /opt/consul',
  'dangling links to directories': 'ln -s /srv/away/config /etc/consul.d; ln -s /srv/away/data /opt/consul',
  'linked files': 'mkdir /etc/consul.d; ln -s /srv/config/* /etc/consul.d; ln -s /srv/data /opt/consul',
  'dangling links to files': `mkdir /etc/consul.d; ln -s /srv/data /opt/consul
    ln -s /srv/away/consul.hcl /srv/away/consul.env /etc/consul.d`,
  'mounted directories': `mkdir /etc/consul.d /opt/consul
    mount --bind /srv/config /etc/consul.d; mount --bind /srv/data /opt/consul`,
  'a mounted file': `mkdir /etc/consul.d; ln -s /srv/data /opt/consul; touch /etc/consul.d/consul.hcl
    mount --bind /srv/config/consul.hcl /etc/consul.d/consul.hcl`,
  'an empty read-only volume':
    'mkdir /etc/consul.d; mount -t tmpfs -o ro none /etc/consul.d; ln -s /srv/data /opt/consul',
}

const LISTING = `find /srv /etc/consul.d /opt/consul -printf '%p %y %l %m %u\\n' -type f -exec cat {} ';'`

for (const [name, layout] of Object.entries(LAYOUTS)) {
  inIsolatedRoot(`installation, upgrade and purge change nothing with ${name}`, (sh) => {
    const before = sh(`${VOLUME}\n${layout}\n${LISTING}`)
    for (const step of [INSTALL, UPGRADE, PURGE]) {
      sh(step)
      assert.equal(sh(LISTING), before, step)
    }
  })
}

inIsolatedRoot('a plain installation gets the packaged configuration, which a purge deletes', (sh) => {
  sh(`${INSTALL}; cmp /etc/consul.d/consul.hcl /usr/share/proconsul/consul.hcl`)
  assert.equal(sh('stat -c "%a %U:%G" /etc/consul.d/consul.hcl'), '640 root:consul')
  sh(`${PURGE}; test ! -e /etc/consul.d; test ! -e /opt/consul`)
})

inIsolatedRoot('a linked directory without configuration gets the packaged one', (sh) => {
  sh(`mkdir /srv/config; ln -s /srv/config /etc/consul.d; ${INSTALL}`)
  assert.equal(sh('cat /srv/config/consul.hcl'), source('debian/consul.hcl').trim())
})

inIsolatedRoot('the mount point of a volume that is not mounted stays, and stays empty', (sh) => {
  sh(`${VOLUME}; mkdir /etc/consul.d; echo '/srv/config /etc/consul.d none bind 0 0' >> /etc/fstab`)
  sh(`mount /etc/consul.d; ${INSTALL}; umount /etc/consul.d; ${UPGRADE}; ${PURGE}`)
  assert.equal(sh('ls -A /etc/consul.d'), '')
})

inIsolatedRoot('ownership is repaired behind a linked directory', (sh) => {
  sh(`${VOLUME}; ${LAYOUTS['linked directories']}; chown -R 54321:54321 /srv/data; ${INSTALL}`)
  assert.equal(sh('stat -c %U /srv/data /srv/data/node-id'), 'consul\nconsul')
})

inIsolatedRoot('linked settings of a migration stay until Consul has run again, and are then set aside', (sh) => {
  sh(`mkdir -p /opt/consul/raft; touch -d 2021-01-01 /opt/consul/raft/raft.db
    ln -s /srv/settings /etc/default/proconsul; touch -h -d 2020-01-01 /etc/default/proconsul
    ${INSTALL}; echo MINE=1 > /srv/settings; touch -d 2022-01-01 /srv/settings; ${UPGRADE}`)
  assert.equal(sh('cat /etc/default/proconsul'), 'MINE=1')
  sh(`touch -d 2023-01-01 /opt/consul/raft/raft.db; ${UPGRADE}; test ! -e /etc/default/proconsul`)
  assert.equal(sh('cat /etc/default/proconsul.stale'), 'MINE=1')
})

inIsolatedRoot("the scripts give the agent's user no rights of root", (sh) => {
  sh(`mkdir /etc/consul.d; ln -s "$(printf 'a\\n/etc/planted\\tb')" /etc/consul.d/link
    printf '#!/bin/sh\\ntouch /etc/planted\\n' > /usr/bin/consul; chmod 755 /usr/bin/consul
    echo ExecStart=/usr/bin/consul agent > /etc/systemd/system/mine.service; ${INSTALL}`)
  assert.equal(sh('find /etc -name planted; ls /etc/systemd/system/mine.service.d'), 'proconsul-keep-consul.conf')
})

inIsolatedRoot("a service that ran Proconsul from the zip file gets the package's executable", (sh) => {
  sh(`printf '#!/bin/sh\\necho Proconsul v0.5.0\\n' > /usr/bin/consul; chmod 755 /usr/bin/consul
    echo ExecStart=/usr/bin/consul agent > /etc/systemd/system/mine.service; ${INSTALL}`)
  assert.equal(sh('ls -d /etc/systemd/system/mine.*'), '/etc/systemd/system/mine.service')
})

function inIsolatedRoot(name: string, run: (sh: (script: string) => string) => void): void {
  test(name, async (t: TestContext) => {
    const root = mkdtempSync(join(tmpdir(), 'proconsul-root-'))
    const shared = mkdtempSync(join(tmpdir(), 'proconsul-shared-'))
    const holder = spawn('unshare', namespace(root, shared), { stdio: ['pipe', 'pipe', 'ignore'] })
    const exited = once(holder, 'exit')
    t.after(async () => {
      holder.kill()
      await exited
      for (const folder of [root, shared]) rmSync(folder, { recursive: true, force: true })
    })
    await once(holder.stdout, 'readable')
    if (holder.stdout.read() === null) return t.skip('needs root, and permission to mount an overlay')
    for (const version of ['1', '2']) writeFileSync(join(shared, `${version}.deb`), packageOf(version))
    const enter = ['--target', String(holder.pid), '--mount', 'chroot', join(root, 'root')]
    run((script) =>
      execFileSync('nsenter', [...enter, 'sh', '-ec', script], { encoding: 'utf8', stdio: 'pipe' }).trim(),
    )
  })
}
