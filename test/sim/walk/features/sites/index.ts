/**
 * With `sites`, a service fails over between the datacenters, and a prefix is replicated. dc2 also has a client agent.
 * `dc3` adds a datacenter with one server, so that the order of the targets matters.
 *
 * The steps are in the files `*-steps.ts`, and the judges in failover.ts, copies.ts and readers.ts.
 */
import type { Feature } from '../feature.ts'
import { COPY_STEPS, write } from './key-steps.ts'
import { scenes, setUpScene } from './scene.ts'
import { FAILOVER_STEPS, setInstances } from './service-steps.ts'
import { SITE_STEPS } from './site-steps.ts'

/** They rely on tokens that dc1 creates or has. */
const STEPS_OF_ACL_PRIMARY = ['rebuild-servers', 'replace-servers', 'database']

export const SITES: Feature = {
  chance: 0.5,
  extends: 'dc2',
  extraSteps: 14,
  async begin(walk) {
    await setUpScene(walk)
    for (const { name } of scenes.get(walk)!.federation.sites) await setInstances(walk, [name, 'passing'])
    await write(walk, ['primary', 'a', 'd/x'])
  },
  async obstacle(walk, [step, id, ...options]) {
    const { federation } = scenes.get(walk)!
    federation.update()
    const losesTokens = step === 'start' && id === 'w1' && options.includes('empty')
    const isRuledOut = walk.model.primary === 'dc2' && (losesTokens || STEPS_OF_ACL_PRIMARY.includes(step))
    return isRuledOut && federation.hasAcls ? 'the tokens belong to dc2' : undefined
  },
  steps: { ...FAILOVER_STEPS, ...COPY_STEPS, ...SITE_STEPS },
  judges: {
    async erased(walk) {
      const scene = scenes.get(walk)
      const site = scene?.federation.sites.find((each) => scene.copies.at(each).erased.size > 0)
      return site && `${site.name} has erased keys, and has yet to report them`
    },
    async copies(walk) {
      const scene = scenes.get(walk)
      for (const site of scene?.federation.sites ?? []) {
        const complaint = await scene!.copies.convergence(site)
        if (complaint !== undefined) return complaint
      }
      return undefined
    },
  },
}

export const THIRD_DATACENTER: Feature = { chance: 0.4, extends: 'sites' }
