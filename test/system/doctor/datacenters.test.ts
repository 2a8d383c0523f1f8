/** `consul doctor` for troubles between datacenters and peers. */
import { block, CRASH, openFirewalls, START, setToken } from '../../support/doctor/agents.ts'
import { startDatacenters } from '../../support/doctor/datacenters.ts'
import { ISSUES, testTroubles } from '../../support/doctor/table.ts'

const RESTART = `${CRASH}; ${START}`

testTroubles(startDatacenters, [
  {
    title: 'the peer is down',
    cause: (site) => site.sh('server-3', CRASH),
    symptom: ['consul peering list', /FAILING/],
    on: 'server-1',
    check: 'peering',
    summary: /partner/,
    cure: (site) => site.sh('server-3', START),
  },
  {
    title: 'a secondary datacenter has no replication token',
    source: `${ISSUES}/5219`,
    cause: (site) => site.sh('server-2', `sed -i '/replication = "/d' /etc/consul.d/tokens.hcl; ${RESTART}`),
    symptom: ['journalctl -u consul', /replicat.*(token|denied)/i],
    on: 'server-2',
    check: 'replication-token',
    summary: /replication/i,
    cure: (site) => setToken(site, 'server-2', 'replication', site.replicationToken),
  },
  {
    title: 'the WAN port 8302 is blocked',
    source: `${ISSUES}/1245`,
    async cause(site) {
      for (const protocol of ['tcp', 'udp'] as const) {
        await block(site, 'server-1', protocol, 8302, 'server-2')
        await block(site, 'server-2', protocol, 8302, 'server-1')
      }
    },
    symptom: ['journalctl -u consul', /Suspect server-2\.dc2/],
    on: 'server-1',
    check: 'federation',
    summary: /dc2|8302/,
    async cure(site) {
      await openFirewalls(site)
      await site.sh('server-1', 'consul join -wan 10.0.0.12')
    },
  },
])
