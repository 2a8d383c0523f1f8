/** The scripts of the packages and the image's entry point give the agent's user nothing through its files. */
import assert from 'node:assert/strict'
import { AS_AGENT, privilegeTest } from './machine.ts'

const INSTALL = 'dpkg --install /mnt/proconsul.deb'
/** The first of the package's scripts. Between it and the next, the package manager removes Consul's package. */
const SAVE = 'dpkg-deb --control /mnt/proconsul.deb /srv/scripts; /srv/scripts/config'

privilegeTest("an installation puts back the agent's links as they were, and nothing else", ({ sh }) => {
  const listing = `find /etc/consul.d -type l -printf '%p -> %l %u\\n' | sort`
  const before = sh(`cd /etc/consul.d
    ${AS_AGENT} ln -sT -- -t/srv/roots/empty "$(printf 'a\\tb')"
    ${AS_AGENT} ln -sT -- "$(printf 'a\\n/srv/roots/planted\\tb')" link
    ${AS_AGENT} ln -sT -- -t/srv/roots/empty ./-x; ${listing}`)
  sh(`${SAVE}; rm /etc/consul.d/*; ${INSTALL}; rm -f /etc/consul.d/consul.hcl`)
  assert.equal(sh(listing), before)
})

privilegeTest('an installation writes nowhere else if the configuration directory is swapped', ({ sh }) => {
  sh(`rmdir /etc/consul.d; ln -s /opt/consul/config /etc/consul.d; cd /opt/consul
    ${AS_AGENT} sh -c 'mkdir config; echo "# mine" >config/mine.hcl; ln -s /opt/consul/script config/planted.sh'
    ${SAVE}; ${AS_AGENT} sh -c 'mv config away; ln -s /srv/roots/empty config'; ${INSTALL}`)
})

privilegeTest("an installation makes no set-user-ID file of root's from one of the agent's", ({ sh }) => {
  sh(`rmdir /etc/consul.d; ln -s /opt/consul/config /etc/consul.d; cd /opt/consul
    ${AS_AGENT} sh -c 'mkdir config; echo "# mine" >config/mine.hcl; chmod 4750 config/mine.hcl'; ${SAVE}`)
  assert.equal(sh("find /var/lib/proconsul-package -name mine.hcl -printf '%m '  -exec cat {} +"), '750 # mine')
  assert.equal(
    sh(`rm /etc/consul.d/mine.hcl; ${INSTALL} >/dev/null; stat -c %U:%a /etc/consul.d/mine.hcl`),
    'consul:750',
  )
})

privilegeTest('a file that replaces a saved link is not written through it', ({ sh }) => {
  sh(`cd /etc/consul.d; ${AS_AGENT} ln -s /srv/roots/secret mine.hcl; ${SAVE}
    ${AS_AGENT} sh -c 'rm mine.hcl; echo "# mine" >mine.hcl'; ${INSTALL}`)
})

privilegeTest("an installation does not run the operator's wrapper", ({ sh }) => {
  sh(`printf '#!/bin/sh\\ntouch /tmp/has-run\\n' >/usr/bin/consul; chmod 755 /usr/bin/consul
    printf '[Service]\\nExecStart=/usr/bin/consul agent\\n' >/etc/systemd/system/mine.service; ${INSTALL}`)
  assert.equal(sh('test ! -e /tmp/has-run; ls /etc/systemd/system/mine.service.d'), 'proconsul-keep-consul.conf')
})

/** As in the image, the agent's user owns the parent of both directories. The agent only prints its user. */
const IMAGE = `install -d -o consul /consul /consul/config /consul/data
  install -D /bin/true /usr/libexec/bitnami-warning.sh; install /bin/true /usr/local/bin/jq
  printf '#!/bin/sh\\nid -un\\n' >/bin/consul; chmod 755 /bin/consul`
const START = "CONSUL_LOCAL_CONFIG='{}' sh /mnt/entrypoint.sh agent"

privilegeTest("the image's entry point follows none of the agent's links as root", ({ sh }) => {
  sh(`${IMAGE}; cd /consul; ${AS_AGENT} ln -s /srv/roots/secret config/local.json
    ${AS_AGENT} mkdir data/raft.consul data/proconsul; ${AS_AGENT} ln -s /srv/roots/planted data/raft`)
  sh(`${START} || true`)
  assert.equal(sh(`rm /consul/data/raft; ${START}; cat /consul/config/local.json`), 'consul\n{}')
  sh(`rm -r /consul/data; ${AS_AGENT} ln -s /srv/roots/empty /consul/data; CONSUL_UID=4321 ${START} || true`)
})

privilegeTest("the image's entry point gives the agent the operator's directories", ({ sh }) => {
  sh(`${IMAGE}; rmdir /consul/data; mkdir /srv/volume; ln -s /srv/volume /consul/data
    chown root /consul/config; echo old >/consul/config/local.json`)
  assert.equal(sh(`${START}; cat /consul/config/local.json`), 'consul\n{}')
  assert.equal(sh(`stat -c %U /consul/config; stat -c %U /srv/volume`), 'consul\nconsul')
})

privilegeTest("the image does not start an agent without the data that Bitnami's settings keep", ({ sh }) => {
  sh(`${IMAGE}; install /mnt/bitnami-warning.sh /usr/libexec`)
  const outcome = (variables: string, args: string) =>
    sh(`${variables} sh /mnt/entrypoint.sh agent ${args} 2>&1 | tail -n 1`)
  const DEFAULT = '-dev -client 0.0.0.0'
  assert.equal(outcome('CONSUL_DATACENTER=dc2', DEFAULT), 'consul')
  assert.match(outcome('CONSUL_BOOTSTRAP_EXPECT=3', DEFAULT), /Not starting: the image's default command/)
  sh('mkdir -p /bitnami/consul')
  assert.match(outcome('', DEFAULT), /Not starting/)
  assert.equal(outcome('', '-server'), 'consul')
  sh('mkdir /bitnami/consul/raft')
  assert.match(outcome('', '-server'), /Not starting: \/bitnami\/consul has a server's data/)
  assert.equal(outcome('', '-dev'), 'consul')
  assert.equal(outcome('CONSUL_DATA_DIR=/bitnami/consul', '-server'), 'consul')
})
