/** What the intentions decide for one connection of the topology, and the button that creates a missing one. */
import { useState } from 'preact/hooks'
import type { TopologyEnd } from '../../../src/api/index.ts'
import { reasonOf } from '../../agent.ts'
import { Badge, Button, confirm, toast } from '../../components/kit/index.ts'
import { linkTo, navigate } from '../../router.ts'
import { intentionAccess, primaryConfig, useMayWrite } from '../config/primary.tsx'
import { commit } from '../intentions/change.ts'
import { ACCESS_ICONS, AccessBadge, pairLabel } from '../intentions/labels.tsx'
import { idOf, type Pair } from '../intentions/model.ts'
import { useTexts as useIntentionTexts } from '../intentions/texts.ts'
import { useTexts } from './texts.ts'

interface DecisionProps {
  datacenter: string
  /** The service whose page this is. */
  service: string
  pair: Pair
  intention: TopologyEnd['Intention']
}

export function Decision({ datacenter, service, pair, intention }: DecisionProps) {
  const texts = useTexts().topology
  const { Allowed, HasPermissions, HasExact } = intention
  const list = ['services', service, 'intentions']
  const own = linkTo(datacenter, [...list, idOf(pair)])
  return (
    <>
      <a class="topology-decision" href={HasExact ? own : linkTo(datacenter, list)}>
        {HasPermissions ? (
          <AccessBadge access="app-aware" />
        ) : (
          <Badge tone={Allowed ? 'passing' : 'critical'} icon={ACCESS_ICONS[Allowed ? 'allow' : 'deny']}>
            {Allowed ? texts.allowed : texts.denied}
          </Badge>
        )}
      </a>
      {/* An exact deny intention is deliberate, so do not offer to override it. */}
      {!Allowed && !HasPermissions && !HasExact && <AllowButton datacenter={datacenter} pair={pair} href={own} />}
    </>
  )
}

/** @param href the page of the pair's intention, in case it has got one meanwhile */
function AllowButton({ datacenter, pair, href }: { datacenter: string; pair: Pair; href: string }) {
  const texts = useTexts().topology
  const words = useIntentionTexts()
  const [isBusy, setBusy] = useState(false)
  if (!useMayWrite(intentionAccess(pair.destination))) return null
  const allow = async () => {
    const question = { title: texts.allowQuestion(pairLabel(pair)), body: texts.allowHelp, action: words.create }
    if (!(await confirm({ ...question, reach: 'replicated' }))) return
    setBusy(true)
    try {
      const refusal = await commit(await primaryConfig(datacenter), {
        pair,
        seen: undefined,
        next: { Action: 'allow' },
      })
      if (refusal === undefined) toast(words.created(pairLabel(pair)))
      else if (refusal.kind === 'spelling') toast(words.spelling(pairLabel(refusal.stored)), { tone: 'critical' })
      else toast(words.exists, { tone: 'critical', action: { label: words.openExisting, run: () => navigate(href) } })
    } catch (error) {
      toast(reasonOf(error), { tone: 'critical' })
    }
    setBusy(false)
  }
  return (
    <Button small busy={isBusy} label={texts.allow(pair.source, pair.destination)} onClick={allow}>
      {words.accesses.allow}
    </Button>
  )
}
