/**
 * The Debian package's scripts keep an operator's files, wherever links and mounts put them. dpkg runs the real scripts
 * in an isolated root, from a package without the executable, which they do not run.
 */
import assert from 'node:assert/strict'
import { debianPackageOf } from '../../../scripts/package/deb.ts'
import { serviceFiles, source } from '../../../scripts/package/linux/description.ts'
import { PROCONSUL_MARK } from '../../../src/tools/as-user/program.ts'
import { testInIsolatedRoot } from './isolated-root.ts'

/** As much of the take-over as the scripts use: Consul has run if its database is newer than the settings. */
const FIND = `#!/bin/sh
db=/opt/consul/raft/raft.db
[ -e $db ] && ! [ /etc/default/proconsul -nt $db ] && echo /opt/consul
`

const packageOf = (Version: string) =>
  debianPackageOf({ ...serviceFiles('#!/bin/sh\n'), '/usr/sbin/proconsul-take-over': FIND }, { Version })

const inIsolatedRoot = testInIsolatedRoot(() => ({ '1.deb': packageOf('1'), '2.deb': packageOf('2') }))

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

inIsolatedRoot("a service that ran Proconsul from the zip file gets the package's executable", (sh) => {
  sh(`printf '#!/bin/sh\\n# ${PROCONSUL_MARK}\\n' > /usr/bin/consul; chmod 755 /usr/bin/consul
    echo ExecStart=/usr/bin/consul agent > /etc/systemd/system/mine.service; ${INSTALL}`)
  assert.equal(sh('ls -d /etc/systemd/system/mine.*'), '/etc/systemd/system/mine.service')
})
