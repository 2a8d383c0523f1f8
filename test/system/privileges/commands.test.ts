/** Commands that root runs give the agent's user nothing through its links, and follow those of the operator. */
import assert from 'node:assert/strict'
import { CONSUL } from '../../support/process.ts'
import { AS_AGENT, privilegeTest, UNPACK } from './machine.ts'

const OLD_DATA = `${UNPACK} /opt/consul; chown -R consul: /opt/consul`
const MIGRATE = `${CONSUL} migrate data`
const INIT = `${CONSUL} cluster init -bind=127.0.0.1 -node=box -skip-network-check`
/** A stopped server. Without a running systemd, a take-over only changes the files. */
const SERVICE = `${OLD_DATA}
  echo 'server = true  data_dir = "/opt/consul"  bind_addr = "127.0.0.1"' >/etc/consul.d/consul.hcl
  printf '#!/bin/sh\\ntouch /tmp/has-run\\n' >/usr/local/bin/consul; chmod 755 /usr/local/bin/consul
  printf '[Service]\\nUser=consul\\nExecStart=/usr/local/bin/consul agent -config-dir=/etc/consul.d\\n' \\
    >/etc/systemd/system/consul.service`
const TAKE_OVER = `${CONSUL} migrate take-over -unit=consul`
const GO_BACK = `${CONSUL} migrate go-back -unit=consul -data=old`
const ownersIn = (path: string) => `find ${path}/ -printf '%u\\n' | sort -u`

privilegeTest("migrate data copies no file that the data's owner cannot read", ({ sh, fails }) => {
  // The directory's group is root's, as after `chown consul`.
  sh(`${OLD_DATA}; chgrp -R root /opt/consul; ${AS_AGENT} ln -sf /srv/roots/secret /opt/consul/acl-tokens.json`)
  assert.match(fails(`${MIGRATE} /opt/consul /srv/new`), /"\/opt\/consul\/acl-tokens.json": permission denied/)
  sh('test ! -e /srv/new')
})

privilegeTest('after a kill, migrate data gives the new directory back to its owner', ({ sh, fails }) => {
  // The conversion waits for the FIFO.
  sh(`${OLD_DATA}; install -d -o consul -m 750 /srv/new; rm -f /opt/consul/acl-tokens.json
    ${AS_AGENT} mkfifo /opt/consul/acl-tokens.json; ${MIGRATE} /opt/consul /srv/new >/dev/null 2>&1 &
    until ls /srv/new | grep -q staging || ! kill -0 $!; do sleep 0.02; done; kill -9 $!; wait $! || true
    rm /opt/consul/acl-tokens.json`)
  assert.equal(sh('stat -c %U /srv/new'), 'root')
  sh('chown root /opt/consul/raft/raft.db; chmod 600 /opt/consul/raft/raft.db')
  assert.match(fails(`${MIGRATE} /opt/consul /srv/new`), /permission denied\nThe data is read as user/)
  sh(`chown consul /opt/consul/raft/raft.db; ${MIGRATE} /opt/consul /srv/new`)
  assert.equal(sh(`${ownersIn('/srv/new')}; stat -c %a /srv/new`), 'consul\n750')
})

privilegeTest("no command gives away a directory behind the agent's link", ({ sh, fails }) => {
  sh(`${SERVICE}; cp -a /opt/consul /srv/copy; ${AS_AGENT} ln -s /srv/roots/empty /opt/consul/new`)
  for (const command of [
    `${MIGRATE} -nested /opt/consul /opt/consul/new`,
    `${MIGRATE} /srv/copy /opt/consul/new/below`,
    `${TAKE_OVER} /opt/consul /opt/consul/new`,
    `${CONSUL} snapshot restore -data-dir=/opt/consul/new /mnt/backup.snap`,
  ]) {
    assert.match(fails(command), /a link of user \d+ leads .* to "\/srv\/roots\/empty"/, command)
  }
})

privilegeTest("migrate data works with the operator's links, mounts, private parents and owners", ({ sh }) => {
  sh(`${OLD_DATA}; install -d -m 700 /srv/private; cp -a /opt/consul /srv/private/old
    install -d -o consul /srv/linked /srv/given; ln -s /srv/linked /opt/consul/linked
    mkdir /srv/mounted /srv/of-root; mount -t tmpfs -o uid=$(id -u consul),mode=750 none /srv/mounted
    ${UNPACK} /srv/of-root`)
  for (const [from, to] of [
    ['/srv/private/old', '/srv/private/new'],
    ['/opt/consul', '/opt/consul/linked'],
    ['/opt/consul', '/srv/mounted'],
    ['/srv/of-root', '/srv/given'],
  ] as const) {
    assert.match(sh(`${MIGRATE} -nested ${from} ${to}`), /up to index 68/)
    assert.equal(sh(ownersIn(to)), 'consul', to)
  }
  assert.equal(sh('stat -c %a /srv/mounted'), '750')
  // An agent that runs as root, in the directory that a package has made.
  sh(`chown -R root /opt/consul/*; ${MIGRATE} /opt/consul /srv/new`)
  assert.equal(sh(ownersIn('/srv/new')), 'root')
})

privilegeTest("a take-over reads the data and the configuration as the agent's user", ({ sh, fails }) => {
  sh(`${SERVICE}; install -m 600 /dev/null /srv/other.hcl; ${AS_AGENT} ln -s /srv/other.hcl /etc/consul.d`)
  assert.match(fails(TAKE_OVER), /other.hcl.*permission denied/)
  sh(`rm /etc/consul.d/other.hcl; ${AS_AGENT} ln -sf /srv/roots/secret /opt/consul/acl-tokens.json`)
  assert.match(fails(TAKE_OVER), /acl-tokens.json": permission denied.*Consul is stopped, as before/s)
  sh('test ! -e /var/lib/proconsul')
})

privilegeTest("a take-over runs no script, and uses the operator's link in the old directory", ({ sh }) => {
  sh(`${SERVICE}; mkdir /srv/volume; ln -s /srv/volume /opt/consul/new`)
  sh(`${TAKE_OVER} -dry-run /opt/consul /opt/consul/new; ${TAKE_OVER} /opt/consul /opt/consul/new`)
  assert.equal(sh(`test ! -e /tmp/has-run; ${ownersIn('/srv/volume')}`), 'consul')
})

privilegeTest("cluster init follows the agent's links only to what that user has", ({ sh, fails }) => {
  sh(`${AS_AGENT} ln -s /srv/roots/empty /etc/consul.d/cluster`)
  assert.match(fails(INIT), /a link of user/)
  sh(`rm /etc/consul.d/cluster; ${AS_AGENT} mkdir /etc/consul.d/cluster
    ${AS_AGENT} ln -s /srv/roots/secret /etc/consul.d/cluster/credential`)
  assert.match(fails(INIT), /a link of user/)
  sh(`rm /etc/consul.d/cluster/credential; echo "acl_master_token = \\"$(cat /srv/roots/secret)\\"" >/srv/other.hcl
    chmod 600 /srv/other.hcl; ${AS_AGENT} ln -s /srv/other.hcl /etc/consul.d/other.hcl`)
  assert.match(fails(INIT), /a link of user/)
  sh(`rm /etc/consul.d/other.hcl; install -m 600 /srv/roots/secret /etc/consul.d/of-root
    ${AS_AGENT} mv /etc/consul.d/of-root /etc/consul.d/cluster/credential`)
  assert.match(fails(INIT), /cannot read/)
  sh(`rm /etc/consul.d/cluster/credential; ${AS_AGENT} ln -s /srv/other.hcl /etc/consul.d
    echo 'log_level = "warn"' >/srv/other.hcl; chmod 644 /srv/other.hcl; ${INIT}; ${CONSUL} cluster code`)
  assert.equal(sh(ownersIn('/etc/consul.d')), 'consul')
})

privilegeTest(
  "the guard against stale data is written as the agent's user, and stops a second conversion",
  ({ sh, fails }) => {
    sh(`${SERVICE}; ${AS_AGENT} ln -s /srv/roots/secret /opt/consul/raft/peers.json.tmp`)
    assert.match(fails(TAKE_OVER), /permission denied.*Consul is stopped, as before/s)
    sh(`rm -f /opt/consul/raft/peers.json.tmp; ${TAKE_OVER}`)
    assert.match(fails(`${MIGRATE} /opt/consul /srv/new`), /"\/opt\/consul" is stale/)
  },
)

privilegeTest("a take-over edits settings that are linked into the agent's directory as that user", ({ sh, fails }) => {
  sh(
    `${SERVICE}; touch -d tomorrow /opt/consul/raft/raft.db
    ln -s /etc/consul.d/settings /etc/default/proconsul; ${AS_AGENT} ln -s /srv/roots/secret /etc/consul.d/settings`,
  )
  assert.match(fails(TAKE_OVER), /Nothing was changed.*permission denied/)
  sh(`rm /etc/consul.d/settings; echo MINE=1 >/etc/consul.d/settings; ${TAKE_OVER}`)
  assert.match(sh('cat /etc/consul.d/settings'), /^MINE=1\n.*PROCONSUL_DATA_DIR/s)
})

privilegeTest("a take-over is not root in the agent's directory because the data there is root's", ({ sh, fails }) => {
  sh(`${SERVICE}; chown -R root: /opt/consul/*; ln -s /srv/roots/secret /opt/consul/raft/peers.json.tmp`)
  assert.match(fails(TAKE_OVER), /permission denied/)
})

privilegeTest("doctor's remedies give the agent's user only what is in its own directories", ({ sh }) => {
  const doctor = `${CONSUL} doctor -config-dir=/etc/consul.d -http-addr=unix:///srv/no-agent 2>&1 || true`
  const reportWith = (settings: string) =>
    sh(`echo 'bind_addr = "127.0.0.1" ${settings}' >/etc/consul.d/consul.hcl; ${doctor}`)
  sh(`mkdir -p /run/systemd/system /etc/consul.d/tls; touch /etc/systemd/system/consul.service
    chown root: /opt/consul; cd /srv; ${CONSUL} tls ca create; chmod 600 consul-agent-ca.pem
    cp consul-agent-ca.pem /etc/consul.d/tls/ca.pem; ${AS_AGENT} ln -s /srv/consul-agent-ca.pem /etc/consul.d/ca.pem`)
  for (const file of ['/srv/consul-agent-ca.pem', '/etc/consul.d/ca.pem']) {
    const report = reportWith(`data_dir = "/srv/roots/empty" ca_file = "${file}"`)
    assert.match(report, /may not read/)
    assert.match(report, /not writable/)
    assert.doesNotMatch(report, /chown/)
  }
  const remedies = reportWith('data_dir = "/opt/consul" ca_file = "/etc/consul.d/tls/ca.pem"').match(/sudo .*chown.*/g)
  for (const remedy of remedies ?? []) sh(remedy.replaceAll('sudo -u consul', AS_AGENT).replaceAll('sudo ', ''))
  assert.equal(sh('stat -c %U /opt/consul /etc/consul.d/tls/ca.pem'), 'consul\nconsul')
  assert.match(reportWith('retry_jion = []'), /sudo -u consul sed/)
  sh('chown root: /etc/consul.d')
  assert.match(reportWith('retry_jion = []'), /sudo sed/)
})

privilegeTest('a take-over returns to Consul although the old volume is full', ({ sh, fails }) => {
  sh(`mount -t tmpfs -o size=8m,mode=755 none /opt/consul; ${SERVICE}; cat /dev/zero >/opt/consul/filler || true`)
  assert.match(fails(TAKE_OVER), /Warning: Consul may lack.*Consul is stopped, as before/s)
})

privilegeTest('going back is refused if the unit would still start Proconsul', ({ sh, fails }) => {
  sh(`${SERVICE}; ${TAKE_OVER}; ln -s ${CONSUL} /srv/next
    sed -i s,/usr/local/bin/consul,/srv/next, /etc/systemd/system/consul.service`)
  assert.match(fails(GO_BACK), /\/srv\/next, which would stay Proconsul/)
  sh(`test -e /opt/consul/raft/peers.json; ln -sf /usr/local/bin/consul /srv/next; ${GO_BACK}; grep has-run /srv/next`)
})

privilegeTest("cluster init -adopt follows no link of the agent's user to root's key", ({ sh, fails }) => {
  const adopt = `${INIT} -adopt -ca=/srv/consul-agent-ca.pem`
  sh(`cd /srv; ${CONSUL} tls ca create; ${CONSUL} tls cert create -server; chmod 644 dc1-*; chmod 600 consul-agent-ca-key.pem
    ${AS_AGENT} ln -s /srv/consul-agent-ca-key.pem /opt/consul/key.pem
    echo 'server = true  data_dir = "/opt/consul"  bind_addr = "127.0.0.1"  encrypt = "'$(${CONSUL} keygen)'"
      acl { enabled = true  default_policy = "deny" }
      tls {
        defaults {
          ca_file = "/srv/consul-agent-ca.pem"  verify_incoming = true  verify_outgoing = true
          cert_file = "/srv/dc1-server-consul-0.pem"  key_file = "/srv/dc1-server-consul-0-key.pem"
        }
        internal_rpc { verify_server_hostname = true }
      }' >/etc/consul.d/consul.hcl`)
  assert.match(fails(`${adopt} -ca-key=/opt/consul/key.pem`), /Error reading CA key.*a link of user/)
  sh(`cat /srv/consul-agent-ca-key.pem | ${adopt} -ca-key=/dev/stdin`)
})

privilegeTest('printed commands quote their paths', ({ sh }) => {
  const printed = sh(`${INIT} -config-dir='/srv/a b' -data-dir=/srv/data`)
  assert.match(printed, /-config-dir='\/srv\/a b'.*-token-file='\/srv\/a b\//s)
  assert.match(sh(`${CONSUL} snapshot restore -data-dir='/srv/c d' /mnt/backup.snap`), /USER: '\/srv\/c d'/)
})
