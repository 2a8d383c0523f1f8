/** What only `.ci/run --full` runs. Any other test file is in the gate, `.ci/run`. */

/**
 * Files and folders. Each promise of the README keeps a test in the gate (docs/internals/testing.md), and so does each
 * feature. The default tier is in it as a whole.
 */
export const FULL_ONLY: readonly string[] = [
  // Soak, Wine, packages and mutants.
  'test/system/soak/run.ts',
  'test/system/windows',
  'test/system/packages',
  'test/system/sim/mutants.test.ts',

  // Builds the site. test/repo/docs-links.test.ts stays in the gate.
  'test/system/docs/site.test.ts',

  // Docker and Podman. test/e2e/cli/containers.test.ts stays in the gate.
  'test/system/containers',
  'test/interop/cli/containers.test.ts',
  // Traefik. src/tools/containers/core/traefik.test.ts stays in the gate.
  'test/interop/containers',

  // Real processes in real time. test/sim/walk.test.ts stays in the gate.
  'test/system/walk',

  // Patroni, Redis and Vault in real time. test/sim/conditional-tags.test.ts stays in the gate.
  'test/system/databases',

  // test/e2e/agent/restart-in-place.test.ts stays in the gate.
  'test/system/restart',
  'test/interop/restart',

  // test/e2e/cli/snapshot-serve.test.ts stays in the gate.
  'test/system/storage/snapshot-serve.test.ts',
  'test/system/ui/snapshot.test.ts',
  // test/e2e/cli/rehearse.test.ts stays in the gate.
  'test/interop/rehearsal',

  // A day on real agents. test/sim/log-alerts.test.ts and test/repo/dashboard.test.ts stay in the gate.
  'test/interop/telemetry/logs.test.ts',
  'test/interop/telemetry/dashboard.test.ts',
  // A day of real agents. test/sim/metrics.test.ts stays in the gate.
  'test/interop/telemetry/metrics.test.ts',

  // test/sim/cluster-identity.test.ts stays in the gate.
  'test/system/cluster/identity.test.ts',
  'test/system/sim/copied-node-id.test.ts',

  // Every duration at its extremes. test/repo/timers.test.ts stays in the gate.
  'test/system/sim/durations.test.ts',
  'test/e2e/http/durations.test.ts',

  // test/sim/replica-comparison.test.ts stays in the gate.
  'test/system/sim/replicas.test.ts',
  'test/system/storage/replicas.test.ts',
  // Every reason for a DNS answer, on real agents. src/tools/doctor/name.test.ts stays in the gate.
  'test/e2e/cli/doctor-name.test.ts',
  'test/interop/agent/doctor-name.test.ts',
  // Each trouble needs a cluster of its own. In the gate, the walk runs doctor.
  'test/system/sim/doctor.test.ts',

  // test/e2e/cluster/enrollment.test.ts stays in the gate.
  'test/system/enrollment',
  'test/interop/tls/enrollment.test.ts',
  'test/interop/tls/auto-encrypt.test.ts',

  // test/e2e/cli/apply-property.test.ts and the tests of src/tools/apply stay in the gate.
  'test/e2e/cli/apply.test.ts',
  'test/system/apply',

  // test/sim/last-known.test.ts and last-known-failover.test.ts stay in the gate.
  'test/system/cluster/last-known.test.ts',

  // test/e2e/storage/data-formats.test.ts opens the data of every release in the gate.
  'test/system/cluster/downgrade.test.ts',
  'test/system/storage/log-upgrade.test.ts',
  // test/sim/kv-expiry.test.ts and stalls.test.ts stay in the gate.
  'test/system/cluster/kv-expiry.test.ts',
  'test/system/storage/failed-entry.test.ts',
  // Large pools. The simulations in src/core/gossip and test/interop/gossip/pool.test.ts stay in the gate.
  'test/system/sim/gossip.test.ts',

  // test/interop/envoy/sidecar.test.ts and the tests of src/core/xds stay in the gate.
  'test/interop/envoy/gateways.test.ts',
  'test/interop/envoy/intentions.test.ts',
  // test/interop/backup/s3.test.ts, and the tests of AWS in src/agent, stay in the gate.
  'test/interop/aws/login.test.ts',
  'test/interop/aws/private-ca.test.ts',
  'test/interop/backup/snapshot-agent.test.ts',
  // test/e2e/library/agentless.test.ts and test/sim/agentless.test.ts stay in the gate.
  'test/e2e/agent/agentless.test.ts',

  // Outside suites, and third-party programs that only use the API or the protocols.
  'test/interop/clients/consul-template-suite.test.ts',
  'test/interop/clients/go-api.test.ts',
  'test/interop/clients/npm-consul-suite.test.ts',
  'test/interop/clients/prometheus.test.ts',
  'test/interop/clients/py-consul-suite.test.ts',
  'test/interop/gossip/serf.test.ts',
  'test/interop/http/h2spec.test.ts',
  'test/interop/integrations',
  'test/interop/kubernetes',
  'test/interop/terraform',
  'test/interop/tls/x509-verdicts.test.ts',
  'test/interop/vault/storage.test.ts',

  // Further mixes with Consul and with earlier releases.
  'test/interop/acl/agents.test.ts',
  'test/interop/acl/anti-entropy.test.ts',
  'test/interop/acl/blocking-queries.test.ts',
  'test/interop/acl/check-and-set.test.ts',
  'test/interop/acl/former-secondary.test.ts',
  'test/interop/acl/permissions.test.ts',
  'test/interop/acl/quorum.test.ts',
  'test/interop/acl/replication.test.ts',
  'test/interop/acl/revocation.test.ts',
  'test/interop/acl/templated.test.ts',
  'test/interop/agent/cache-without-servers.test.ts',
  'test/interop/agent/kv-expiry.test.ts',
  'test/interop/agent/last-known.test.ts',
  'test/interop/agent/repeated-reads.test.ts',
  'test/interop/agent/views.test.ts',
  'test/interop/federation/migration.test.ts',
  'test/interop/federation/promotion.test.ts',
  'test/interop/federation/replication.test.ts',
  'test/interop/federation/secured.test.ts',
  'test/interop/gossip/lifecycle.test.ts',
  'test/interop/kv/history.test.ts',
  'test/interop/mesh/ca-rotation.test.ts',
  'test/interop/mesh/datacenters.test.ts',
  'test/interop/mesh/later-entries.test.ts',
  'test/interop/migration/data-directory.test.ts',
  'test/interop/raft/elections.test.ts',
  'test/interop/raft/quorum.test.ts',
  'test/interop/raft/rpc.test.ts',
  'test/interop/raft/snapshot.test.ts',
  'test/interop/raft/state.test.ts',
  'test/interop/raft/templates.test.ts',
  'test/interop/tls/tls.test.ts',
  'test/system/cluster/outdated.test.ts',

  // Further scenarios of features.
  'test/e2e/agent/restart-checks.test.ts',
  'test/e2e/cli/lock-job.test.ts',
  'test/e2e/cluster/address-change.test.ts',
  'test/e2e/cluster/reads-after-restart.test.ts',
  'test/e2e/storage/reads-after-restore.test.ts',
  'test/e2e/tls/chain-expiry.test.ts',
  'test/e2e/tls/rolling-enable.test.ts',
  'test/e2e/x509/cluster.test.ts',
  'test/e2e/x509/verdicts.test.ts',
  'test/interop/aws/discover.test.ts',
  'test/interop/aws/vault-login.test.ts',
  'test/interop/backup/servers.test.ts',
  'test/interop/cli/signals.test.ts',
  'test/interop/envoy/command.test.ts',
  'test/interop/envoy/definitions.test.ts',
  'test/interop/envoy/drains.test.ts',
  'test/interop/envoy/exposed-checks.test.ts',
  'test/interop/envoy/extensions.test.ts',
  'test/interop/envoy/forwarded-identity.test.ts',
  'test/interop/envoy/gateway-federation.test.ts',
  'test/interop/envoy/later-versions.test.ts',
  'test/interop/envoy/mesh-gateway.test.ts',
  'test/interop/envoy/peering.test.ts',
  'test/interop/envoy/restarts.test.ts',
  'test/interop/envoy/shared-watches.test.ts',
  'test/interop/envoy/xds.test.ts',
  'test/interop/peering/stream.test.ts',
  'test/interop/vault/ca-provider.test.ts',
  'test/interop/vault/failures.test.ts',
  'test/system/cluster/client-failover.test.ts',
  'test/system/cluster/history.test.ts',
  'test/system/cluster/kv-change-feed.test.ts',
  'test/system/cluster/many-clients.test.ts',
  'test/system/cluster/recovery.test.ts',
  'test/system/cluster/rejected-certificates.test.ts',
  'test/system/network/transparent-ipv6.test.ts',
  'test/system/ui/acl-clusters.test.ts',
  'test/system/ui/acl-teams.test.ts',
  'test/system/ui/acl.test.ts',
  'test/system/ui/affected-clusters.test.ts',
  'test/system/ui/all-pages.test.ts',
  'test/system/ui/availability.test.ts',
  'test/system/ui/config-entries.test.ts',
  'test/system/ui/foreign-pages.test.ts',
  'test/system/ui/history.test.ts',
  'test/system/ui/intentions.test.ts',
  'test/system/ui/kv-consul.test.ts',
  'test/system/ui/kv-folders.test.ts',
  'test/system/ui/kv.test.ts',
  'test/system/ui/kv-editor.test.ts',
  'test/system/ui/login.test.ts',
  'test/system/ui/outage.test.ts',
  'test/system/ui/overview.test.ts',
  'test/system/ui/peers.test.ts',
  'test/system/ui/shell.test.ts',
  'test/system/ui/sites.test.ts',
  'test/system/ui/staleness.test.ts',
  'test/system/ui/tabs.test.ts',
  'test/system/ui/topology.test.ts',
  'test/system/ui/typing.test.ts',
  'test/system/workers/lifecycle.test.ts',

  // Faults, overload and searches for bad input.
  'test/e2e/agent/odd-rows.test.ts',
  'test/e2e/http/bad-input.test.ts',
  'test/e2e/http/expensive-requests.test.ts',
  'test/e2e/http/large-responses.test.ts',
  'test/e2e/http/limit-reporting.test.ts',
  'test/e2e/http/retained-memory.test.ts',
  'test/e2e/http/stalled-snapshot.test.ts',
  'test/system/sim/churn.test.ts',
  'test/system/sim/drains.test.ts',
  'test/system/sim/history.test.ts',
  'test/system/sim/liveness.test.ts',
  'test/system/sim/log-memory.test.ts',
  'test/system/sim/missing-servers.test.ts',
  'test/system/authorization/properties.test.ts',
  'test/system/chaos/client-partition.test.ts',
  'test/system/chaos/failover-benchmark.test.ts',
  'test/system/chaos/fresh-reads.test.ts',
  'test/system/chaos/partitions.test.ts',
  'test/system/chaos/stalled-lock.test.ts',
  'test/system/chaos/processes.test.ts',
  'test/system/leak-checks/leak-checks.test.ts',
  'test/system/network/connection-leaks.test.ts',
  'test/system/network/fuzz-http.test.ts',
  'test/system/network/slow-clients.test.ts',
  'test/system/regexps/linear-time.test.ts',
  'test/system/network/resolver.test.ts',
  'test/system/cluster/use-memory.test.ts',
  'test/system/resources/cost.test.ts',
  'test/system/resources/datacenter.test.ts',
  'test/system/resources/descriptor-exhaustion.test.ts',
  'test/system/resources/memory-limit.test.ts',
  'test/system/resources/returned-memory.test.ts',
  'test/system/sim/large-commands.test.ts',
  'test/system/doctor',
  'test/system/storage/backup-faults.test.ts',
  'test/system/storage/full-disk-recovery.test.ts',
  'test/system/storage/hung-disk.test.ts',

  // The guides and examples. The README's commands stay in the gate.
  'test/system/docs/hcl-examples.test.ts',
  'test/system/docs/least-policies.test.ts',
  'test/system/docs/library.test.ts',
  'test/system/docs/own-pki.test.ts',
  'test/system/docs/secured-cluster.test.ts',
  'test/system/docs/troubleshooting.test.ts',
  'test/system/examples',
]

export function isInGate(file: string): boolean {
  return !FULL_ONLY.some((path) => file === path || file.startsWith(`${path}/`))
}
