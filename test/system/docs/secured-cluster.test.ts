/**
 * Follows the guide to a secured cluster on four machines (machines.ts), with its commands and files as they stand.
 * The guides that continue from it run on the same machines: DNS forwarding, and the firewall rules.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import { MANIFEST } from '../../../scripts/package/platforms.ts'
import { blocksOf, readPage, sectionOf } from '../../support/pages.ts'
import { installed, needs } from '../../support/programs.ts'
import { openShell, type Shell } from '../../support/shell.ts'
import {
  ADDRESSES,
  debianPackage,
  type Machines,
  machinesUnavailable,
  STRANGER,
  startMachines,
  WORKSTATION,
} from './machines.ts'

const NODES = Object.keys(ADDRESSES)
const COREDNS = installed('coredns', 'bin/coredns')
const NO_DNSMASQ = spawnSync('dnsmasq', ['--version']).status !== 0 && 'needs dnsmasq'
/** Replaces the upstream DNS server of the guide. */
const UPSTREAM = '127.0.0.9'
/** The other tests need the machine that the guide removes. */
const [SET_UP, REMOVAL] = readPage('docs/guides/secured-cluster.md').split('\n## Remove a machine\n')

function firewallUnavailable(): string | false {
  const rule = 'iptables -A INPUT -p tcp --dport 1:2 -j REJECT && iptables -A INPUT -p udp --dport 1 -j REJECT'
  return spawnSync('unshare', ['--net', 'sh', '-c', rule]).status !== 0 && "needs the kernel's support for iptables"
}

suite('on four machines', { skip: machinesUnavailable() }, () => {
  let machines: Machines
  let reader: Shell
  before(async () => {
    machines = await startMachines(ADDRESSES)
    reader = openShell(machines.on('workstation'))
  })
  after(async () => {
    await reader?.close()
    await machines?.stop()
  })

  function logIn(t: TestContext, node: string): Shell {
    const shell = openShell(machines.on(node))
    t.after(shell.close)
    return shell
  }

  test('the guide leads to a secured cluster', async () => {
    writeFileSync(join(machines.home, `proconsul_${MANIFEST.version}_amd64.deb`), debianPackage())
    await reader.follow(SET_UP!)
    assert.match(await reader.must('curl -sSf --cacert $CONSUL_CACERT https://server-1:8501/ui/'), /<html/)
    // A node's tagged addresses reach the catalog only with the agent's own token.
    const synced = `consul catalog nodes -filter='"lan" in TaggedAddresses' | awk 'NR > 1 { print $1 }'`
    await reader.shows(synced, NODES.join('\n'))
    // Other users can read only the CA's certificate. Only servers have its key, and only the first the management
    // token.
    await reader.must('tar -xzf server-1-config.tar.gz')
    const holders = (secret: string) =>
      `for node in ${NODES.join(' ')}; do if ssh $node grep -rqF -e ${secret} /etc/consul.d; then echo $node; fi; done`
    await reader.shows(holders('$(sed -n 2p consul.d/cluster/ca-key.pem)'), 'server-1\nserver-2\nserver-3')
    await reader.shows(holders('$(cat management.token)'), 'server-1')
    for (const node of NODES) {
      await reader.shows(`ssh ${node} find /etc/consul.d -type f -perm /007`, '/etc/consul.d/cluster/ca.pem')
      const inData = `ssh ${node} "grep -rlF -e $(sed -n 2p consul.d/cluster/ca-key.pem) /opt/consul || true"`
      assert.equal(await reader.must(inData), '')
    }
  })

  /** Starts a forwarder on web-1 with the guide's file, and runs the guide's checks. */
  async function checkForwarder(t: TestContext, heading: string, start: (file: string) => string): Promise<void> {
    const page = readPage('docs/guides/dns-forwarding.md')
    const shell = logIn(t, 'web-1')
    await shell.follow(page.split('\n## ')[0]!)
    const [{ file, text } = assert.fail()] = blocksOf(sectionOf(page, heading))
    await shell.write(file!, text.replaceAll(/10\.0\.0\.2\b/g, UPSTREAM))
    const upstream = `--listen-address=${UPSTREAM} --bind-interfaces --no-resolv --host-record=other.test,192.0.2.1`
    await shell.must(`dnsmasq -d -C /dev/null ${upstream} >/dev/null 2>&1 & ${start(file!)} >/dev/null 2>&1 &`)
    try {
      await shell.follow(sectionOf(page, 'Verify'))
      await shell.shows('dig +short other.test', '192.0.2.1')
      await shell.shows('dig +short -x 10.0.0.21', 'web-1.node.dc1.consul.')
      await shell.shows('dig +noall +answer +tcp web.service.consul', 'web.service.consul. 0 IN A 10.0.0.21')
    } finally {
      await shell.must('kill $(jobs -p); wait')
    }
  }

  test('dnsmasq forwards DNS', { skip: NO_DNSMASQ }, (t) =>
    checkForwarder(t, 'dnsmasq', (file) => `dnsmasq -d -C ${file}`),
  )

  test('CoreDNS forwards DNS', { skip: NO_DNSMASQ || (!COREDNS && needs('coredns')) }, (t) =>
    checkForwarder(t, 'CoreDNS', (file) => `${COREDNS} -conf ${file}`),
  )

  test('the agents listen on the documented ports and addresses', async () => {
    const listening = (node: string) =>
      `ssh ${node} ss -Htuln | awk '$5 ~ /:8...$/ { print $5, $1 }' | sed 's/^0.0.0.0/*/' | LC_ALL=C sort`
    const both = (address: string) => [`${address} tcp`, `${address} udp`]
    const local = ['127.0.0.1:8500 tcp', ...both('127.0.0.1:8600')]
    const server = ['*:8501 tcp', '*:8300 tcp', ...both('*:8301'), ...both('*:8302')]
    await reader.shows(listening('web-1'), [...both('*:8301'), ...local, '127.0.0.1:8502 tcp'].sort().join('\n'))
    const expected = [...server, ...local, '127.0.0.1:8503 tcp'].sort()
    await reader.shows(listening('server-1'), expected.join('\n'))
    for (const line of expected) {
      const [, port, protocol] = /:(\d+) (\w+)/.exec(line)!
      assert.match(readPage('docs/guides/ports.md'), new RegExp(`^\\| ${port} \\| [^|]*${protocol}`, 'im'))
    }
  })

  test('the firewall admits only the documented callers', { skip: firewallUnavailable() }, async (t) => {
    const [web, server] = [logIn(t, 'web-1'), logIn(t, 'server-2')]
    // curl's exit code 7 means that the connection was refused.
    const open = (from: string) =>
      `for port in 8300 8301 8302 8501; do curl -s -m 3 --interface ${from} http://10.0.0.11:$port/ >/dev/null; [ $? = 7 ] || echo -n "$port "; done; echo .`
    await reader.shows(open(STRANGER), '8300 8301 8302 8501 .')

    for (const node of NODES) await logIn(t, node).follow(readPage('docs/guides/ports.md'))
    await reader.shows(open(STRANGER), '.')
    await reader.shows(open(WORKSTATION), '8501 .')
    await web.shows(open('10.0.0.21'), '8300 8301 .')
    await server.shows(open('10.0.0.12'), '8300 8301 8302 .')
    await server.shows(`iptables -L consul -vn | awk '/udp dpt/ && $1 > 0 { print $NF }' | uniq`, 'dpt:8301\ndpt:8302')

    // A restarted client agent gets a certificate and joins, and a write commits.
    await web.must('systemctl restart consul')
    await web.shows('dig +short @127.0.0.1 -p 8600 web.service.consul', '10.0.0.21')
    await reader.shows('consul kv put behind firewall', 'Success! Data written to: behind')

    const warning = 'but other probes failed, network may be misconfigured'
    await web.must('iptables -I INPUT -p udp --dport 8301 -j DROP')
    await web.shows(`journalctl -u consul | grep -o -m 1 '${warning}'`, warning)
  })

  test('a machine that is removed as the guide shows does not start again', async () => {
    await reader.follow(REMOVAL!)
    await reader.shows(`consul cluster nodes | awk '/alive|left/ { print $1 }'`, 'server-1\nserver-2\nserver-3')
    const refusal = 'this node has been removed from the cluster'
    await reader.shows(`ssh web-1 systemctl start consul 2>&1 | grep -o -m 1 '${refusal}'`, refusal)
  })
})
