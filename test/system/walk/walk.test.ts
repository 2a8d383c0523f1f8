/** The walk over operations (test/sim/walk) on real processes: plain, enrolled, and mixed with other versions. */
import { suite, test } from 'node:test'
import { FILE_TIMEOUT_MS } from '../../../scripts/test/file-deadline.ts'
import { REGRESSIONS } from '../../sim/walk/regressions.ts'
import { namespacesUnavailable } from '../../support/namespaces.ts'
import { previousReleaseMissing } from '../../support/previous-release.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { assertWalkPasses } from './command.ts'

const NO_RELEASE = previousReleaseMissing()
const NO_NAMESPACES = namespacesUnavailable()
/** Each plan has its own network, and mostly waits. One after another, they would outlast the file's deadline. */
const PLANS_AT_ONCE = 8

function walks(title: string, plan: string, missing: string | false = false): void {
  test(title, { skip: NO_NAMESPACES ?? missing, timeout: 900_000 }, () =>
    assertWalkPasses('--processes', '--plan', plan),
  )
}

const everyAgent = (step: string) => ['s2', 's3', 's1', 'c1', 'c2'].map((id) => `${step} ${id}; wait 15`).join('; ')

/** Lookups wait while an agent restarts in place, which takes as long as its share of the CPU allows. */
const needsIdleMachine = (plan: string) => /[:;] restart /.test(plan)

for (const [title, plan] of Object.entries(REGRESSIONS)) if (needsIdleMachine(plan)) walks(title, plan)

// Lookups also wait while c2, which runs from its TypeScript source, loads its diagnostics for the final `doctor`.
walks(
  'an agent of the previous release returns long after it has left',
  'previous: stop c2; wait 45; start c2',
  NO_RELEASE,
)

suite('the walk on real processes', { concurrency: PLANS_AT_ONCE, timeout: FILE_TIMEOUT_MS.other }, () => {
  for (const [title, plan] of Object.entries(REGRESSIONS)) if (!needsIdleMachine(plan)) walks(title, plan)
  walks(
    'servers with encryption at rest lose power, move and are added, between partitions',
    'seed=3 servers=3 clients=2 join=s1 encryption dc2 leases neighbour roles: role c2 primary; wait 5; cut c2; wait 11; power-off s1; lease; role c1 none; wait 8; start s1 new-address used-address; heal; cut c2 w1; heal; wait 65; misjoin s1 inbound; wait 69; register c2 none; wait 17; restart c1; wait 21; start s4 empty; power-off s1',
  )
  walks(
    'enrolled agents move, are replaced and restart',
    'enrolled: put c1 a; kill c2; start c2 new-address; wait 25; stop s2; start s2 new-name empty; wait 30; restart-servers stop 5',
  )
  walks(
    'an enrolled federation rotates its secrets while machines are off, and removes others',
    'enrolled dc2: put c1 a; stop c2; kill w1; kill s3; rotate gossip ca gossip ca; start s3 new-address; start w1; start c2 new-address; wait 20; stop c1; remove c1; stop s2; remove s2; rotate ca gossip; start s2; start c1',
  )
  walks(
    'an upgraded agent returns to a cluster of the previous release, whose servers follow',
    'all-previous: put c1 a; stop c2; wait 45; upgrade c2; wait 25; upgrade s1; wait 35; upgrade s2; wait 35; upgrade s3',
    NO_RELEASE,
  )
  walks(
    'a cluster that the previous release has enrolled is upgraded, goes back, and is upgraded again',
    `enrolled all-previous: put c1 a; ${everyAgent('upgrade')}; put c2 b; ${everyAgent('downgrade')}; put c1 c; ${everyAgent('upgrade')}; rotate gossip ca`,
    NO_RELEASE,
  )
  // The new check's first result is often synced during the leave. A leader of Consul keeps what that sync restores.
  walks(
    'an agent of Consul returns long after it has left, and is upgraded',
    'consul: lead s1; put c2 a; register c2 healthy; wait 1; stop c2; wait 45; start c2; wait 25; upgrade s3; wait 35; upgrade c2',
    NO_CONSUL_1_16,
  )
  walks(
    'an agent without a token removes its unsynced check under a leader of Consul',
    'consul tokens database: database c1 port no-agent-token fail consul-leads',
    NO_CONSUL_1_16,
  )
  test(
    'a seed loses nothing beside the previous release',
    { skip: NO_NAMESPACES ?? NO_RELEASE, timeout: 900_000 },
    () => assertWalkPasses('--beside', 'previous', '--seeds', '1'),
  )
})
