/** The live list of health changes, newest first. */
import { History } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { HealthChange, HealthHistory } from '../../../src/api/index.ts'
import { conditionOf, isMaintenance } from '../../../src/api/overview/health.ts'
import { Button, Card, Loading, RelativeTime, Status } from '../../components/kit/index.ts'
import { checkLink } from '../catalog/links.ts'
import { ConditionStatus, PeerBadge, Since } from '../catalog/parts.tsx'
import type { OptionalLive } from '../catalog/reads.ts'
import { type StartPhase, startPhases } from '../catalog/starting.ts'
import { useTexts } from './texts.ts'
import { ReadFailure, Unchecked } from './unchecked.tsx'

const FIRST_COUNT = 8

export function Changes({ datacenter, history }: { datacenter: string; history: OptionalLive<HealthHistory<string>> }) {
  const texts = useTexts()
  const [showsAll, setShowsAll] = useState(false)
  const { value, unsupported, failure } = history
  const all = value?.Changes ?? []
  const phases = startPhases(all.toReversed())
  return (
    <Card
      flush={all.length > 0}
      title={texts.changes}
      icon={History}
      description={
        value && (
          <>
            {texts.recordedSince} <RelativeTime time={value.RecordedSince} />
          </>
        )
      }
      actions={
        all.length > FIRST_COUNT && (
          <Button small aria-expanded={showsAll} onClick={() => setShowsAll(!showsAll)}>
            {showsAll ? texts.showFewer : texts.showMore}
          </Button>
        )
      }
    >
      {all.length > 0 ? (
        <ol class="item-list" aria-label={texts.changes}>
          {(showsAll ? all : all.slice(0, FIRST_COUNT)).map((change, at) => (
            <Change key={at} datacenter={datacenter} change={change} phase={phases.get(change)} />
          ))}
        </ol>
      ) : unsupported ? (
        <Unchecked>{texts.noHistory}</Unchecked>
      ) : failure !== undefined ? (
        <ReadFailure live={history} />
      ) : value === undefined ? (
        <Loading />
      ) : (
        <p class="quiet">{value.Complete ? texts.noChanges : texts.noVisibleChanges}</p>
      )}
    </Card>
  )
}

interface ChangeProps {
  datacenter: string
  change: HealthChange<string>
  phase: StartPhase | undefined
}

function Change({ datacenter, change, phase }: ChangeProps) {
  const texts = useTexts()
  const { Status: status, ServiceName, ServiceID, Node, Name, CheckID, Output, PeerName } = change
  const condition = phase === 'starting' ? phase : conditionOf([change])
  const detail = [ServiceID !== ServiceName && ServiceName, ServiceName && texts.onNode(Node), Name || CheckID, Output]
    .filter(Boolean)
    .join(' · ')
  return (
    <li class="overview-change">
      <div class="catalog-heading">
        {status === '' && (
          <Status health="none">
            {isMaintenance(change) && !change.WithTarget ? texts.maintenanceEnded : texts.deregistered}
          </Status>
        )}
        {status === 'passing' && (
          <Status health="passing">{phase === 'first-pass' ? undefined : texts.recovered}</Status>
        )}
        {status !== '' && status !== 'passing' && <ConditionStatus condition={condition} isNode />}
        <a class="overview-name" href={checkLink(datacenter, change)}>
          {ServiceID || Node}
        </a>
        <PeerBadge peer={PeerName} />
        <Since onset={change} />
      </div>
      <p class="quiet small truncate" title={detail}>
        {detail}
      </p>
    </li>
  )
}
