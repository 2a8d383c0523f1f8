/** The overview's nodes and services in maintenance, which do not count as failing. */
import { Wrench } from 'lucide-preact'
import { Button, Card } from '../../components/kit/index.ts'
import { linkTo } from '../../router.ts'
import { HealthyCount, MaintenanceBadge } from '../catalog/availability-status.tsx'
import { nodeLink, serviceLink } from '../catalog/links.ts'
import { PeerBadge, Since } from '../catalog/parts.tsx'
import type { Checks } from './reads.ts'
import { useTexts } from './texts.ts'

const ROWS_MAX = 5

export function Maintenance({ datacenter, checks }: { datacenter: string; checks: Checks }) {
  const texts = useTexts()
  const { nodes, services, planned } = checks.maintenance
  if (nodes.length + services.length === 0) return null
  const showAll = (list: 'nodes' | 'services', count: number) =>
    count > ROWS_MAX && (
      <Button small href={linkTo(datacenter, [list], { status: 'maintenance' })}>
        {texts.showAllOf[list](count)}
      </Button>
    )
  const actions = (
    <>
      {showAll('nodes', nodes.length)}
      {showAll('services', services.length)}
    </>
  )
  return (
    <Card flush title={texts.inMaintenance} icon={Wrench} actions={actions}>
      <ul class="item-list" aria-label={texts.inMaintenance}>
        {nodes.slice(0, ROWS_MAX).map((check) => (
          <li key={`node/${check.PeerName}/${check.Node}`} class="catalog-heading">
            <a class="overview-name" href={nodeLink(datacenter, check.Node, check.PeerName)}>
              {check.Node}
            </a>
            <span class="quiet">{texts.wholeNode}</span>
            <PeerBadge peer={check.PeerName} />
            <Since onset={planned.onset([check])} />
          </li>
        ))}
        {services.slice(0, ROWS_MAX).map(({ service: { Name, PeerName, InstanceHealth }, checks }) => (
          <li key={`service/${PeerName}/${Name}`} class="catalog-heading">
            <a class="overview-name" href={serviceLink(datacenter, Name, PeerName)}>
              {Name}
            </a>
            {InstanceHealth && <HealthyCount counts={InstanceHealth} />}
            <MaintenanceBadge counts={InstanceHealth} />
            <PeerBadge peer={PeerName} />
            <Since onset={planned.onset(checks)} />
          </li>
        ))}
      </ul>
    </Card>
  )
}
