/**
 * Commands with large dependencies: agent configuration, state store, archives, certificate generation or Envoy's
 * configuration. They are bundled separately so that other commands start without loading them (scripts/command.ts).
 */
export const agent = () => import('./commands/agent.ts')
export const cluster = () => import('./commands/cluster.ts')
export const connectEnvoy = () => import('./commands/connect-envoy.ts')
export const connectRedirect = () => import('./commands/connect-redirect.ts')
export const debug = () => import('./commands/debug.ts')
/** Not large itself, but it waits seconds for its nodes, so a slower start goes unnoticed. */
export const exec = () => import('./commands/exec.ts')
export const migrate = () => import('./commands/migrate.ts')
export const services = () => import('./commands/services.ts')
export const snapshot = () => import('./commands/snapshot.ts')
export const snapshotDecode = () => import('./commands/snapshot-decode.ts')
export const snapshotInspect = () => import('./commands/snapshot-inspect.ts')
export const tlsCa = () => import('./commands/tls-ca.ts')
export const tlsCert = () => import('./commands/tls-cert.ts')
export const troubleshootEnvoy = () => import('./commands/troubleshoot-envoy.ts')
export const validate = () => import('./commands/validate.ts')

// Small, but rarely run.
export const agentless = () => import('./commands/agentless.ts')
export const connectCa = () => import('./commands/connect-ca.ts')
export const connectExpose = () => import('./commands/connect-expose.ts')
export const drain = () => import('./commands/drain.ts')
export const history = () => import('./commands/history.ts')
export const intention = () => import('./commands/intention.ts')
export const keyring = () => import('./commands/keyring.ts')
export const monitor = () => import('./commands/monitor.ts')
export const operatorReplicas = () => import('./commands/operator-replicas.ts')
export const operatorFeature = () => import('./commands/operator-feature.ts')
export const operatorState = () => import('./commands/operator-state.ts')
export const operatorTop = () => import('./commands/operator-top.ts')
export const operatorUsage = () => import('./commands/operator-usage.ts')
export const peering = () => import('./commands/peering.ts')
export const rtt = () => import('./commands/rtt.ts')
export const servicesExport = () => import('./commands/services-export.ts')
export const servicesExported = () => import('./commands/services-exported.ts')
export const troubleshoot = () => import('./commands/troubleshoot.ts')

/** Not a command: the part of `consul login` that needs outbound requests to AWS. */
export const loginAws = () => import('./commands/login-aws.ts')
/** Not a command: a server's worker threads run it, and share this bundle. */
export const readWorker = () => import('../agent/workers/entry.ts')
