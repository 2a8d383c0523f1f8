/** Tries the parts of a start that can fail over the configuration, while another agent has the data directory. */
import { Disposables } from '../base/disposables.ts'
import { checkDisk } from '../host/disk/disk.ts'
import type { Host } from '../host/host.ts'
import { secretsIn } from './config/input/secrets.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { loadKeyring } from './network/gossip/keyring.ts'
import { findNodeId } from './network/node-id.ts'
import { makeRecursors } from './network/recursors.ts'
import { openTls } from './network/tls/tls.ts'
import { checkDefinitions } from './services/local.ts'
import { startTelemetry } from './telemetry/telemetry.ts'

const ignore = () => {}

/** Rejects with the error that a start would have. Changes nothing. */
export async function checkStart(config: RuntimeConfig, host: Host): Promise<void> {
  const { dataDir, server } = config
  for (const secret of secretsIn(config.settings)) host.log.secrets.hide(secret)
  // A damaged installation fails here.
  await Promise.all([import('./agent.ts'), server ? import('./server.ts') : import('./client.ts')])
  const disk = await checkDisk(dataDir, host.log, config.encryption)
  const nodeId = await findNodeId(config, host, disk)
  await loadKeyring('lan', config, disk, host.log)
  if (server && config.ports.serfWan >= 0) await loadKeyring('wan', config, disk, host.log)
  await openTls(config, ignore, () => host.now())
  if (config.enrollment) await (await import('./enrollment/open.ts')).checkEnrollment(config, config.enrollment)
  if (config.ports.dns >= 0) await makeRecursors(host, ignore).configure(config.dns)
  checkDefinitions(config, host)
  const disposables = new Disposables()
  await startTelemetry(config.telemetry, host, { nodeId, dataDir, server }, disposables)
  await disposables.disposeAsync()
}
