/** Makes this agent a checker while its configuration lists networks. The checker's code is loaded on first use. */
import { deepEqual } from '../../../base/data/deep-equal.ts'
import type { Disposables } from '../../../base/disposables.ts'
import type { ExternalChecksConfig } from '../../config/blocks/agentless.ts'
import type { OnReload } from '../../config/reload.ts'
import type { CheckerDeps, Cluster } from './checker.ts'

interface OpenCheckerDeps extends CheckerDeps {
  reloads: { onReload: OnReload }
  disposables: Disposables
}

export async function openChecker(agent: OpenCheckerDeps, cluster: Cluster): Promise<void> {
  let current: ExternalChecksConfig | undefined
  let stop: (() => void) | undefined
  let isClosed = false

  async function configure(fresh: ExternalChecksConfig | undefined): Promise<void> {
    if (deepEqual(fresh, current)) return
    const { runChecker } = await import('./checker.ts')
    if (isClosed) return
    stop?.()
    current = fresh
    stop = fresh && runChecker(agent, cluster, fresh)
  }

  agent.reloads.onReload(({ externalChecks }) => configure(externalChecks))
  agent.disposables.defer(() => {
    isClosed = true
    stop?.()
  })
  await configure(agent.config.externalChecks)
}
