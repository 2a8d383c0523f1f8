/** The overview's failing nodes and services, each with its checks' output and the time at which it began to fail. */
import { Boxes, HeartPulse, Server } from 'lucide-preact'
import type { FailingService } from '../../../src/api/overview/attribute.ts'
import type { FailingCheck, Failures } from '../../../src/api/overview/failures.ts'
import { causesOf, conditionOf } from '../../../src/api/overview/health.ts'
import { Badge, Button, Card, Loading, Status } from '../../components/kit/index.ts'
import { linkTo } from '../../router.ts'
import { AvailabilityStatus, HealthyCount, MaintenanceBadge } from '../catalog/availability-status.tsx'
import { checkLink, nodeLink, serviceLink } from '../catalog/links.ts'
import { usePartTexts } from '../catalog/part-texts.ts'
import { ConditionStatus, PeerBadge, Since } from '../catalog/parts.tsx'
import { availabilityOrStarting } from '../catalog/starting.ts'
import type { Checks } from './reads.ts'
import { useTexts } from './texts.ts'
import { ReadFailure, Unchecked } from './unchecked.tsx'

export const FAILING_QUERY = { status: 'critical,warning' }

const NODES_MAX = 5
const SERVICES_MAX = 10
const CHECKS_MAX = 2
const AFFECTED_MAX = 6

interface Props {
  datacenter: string
  failures: Failures
}

export function Failing({ datacenter, checks }: { datacenter: string; checks: Checks }) {
  const texts = useTexts()
  const { nodes, services, failures, servicesState, isComplete, isStale, problem } = checks
  const showAll = (list: string, count: number, max: number) =>
    count > max && (
      <Button small href={linkTo(datacenter, [list], FAILING_QUERY)}>
        {texts.showAll(count)}
      </Button>
    )
  const isFailing = failures.checks.length + services.length > 0
  const isKnown = servicesState === 'passing'
  const isQuiet = isKnown && !isFailing && !isStale
  return (
    <>
      {nodes.length > 0 && (
        <Card flush title={texts.failingNodes} icon={Server} actions={showAll('nodes', nodes.length, NODES_MAX)}>
          <ul class="item-list" aria-label={texts.failingNodes}>
            {nodes.slice(0, NODES_MAX).map((own) => (
              <FailingNode key={`${own[0]!.PeerName}/${own[0]!.Node}`} {...{ datacenter, failures, own, services }} />
            ))}
          </ul>
        </Card>
      )}
      {services.length > 0 && (
        <Card
          flush
          title={texts.failingServices}
          icon={Boxes}
          actions={showAll('services', services.length, SERVICES_MAX)}
        >
          <ul class="item-list" aria-label={texts.failingServices}>
            {services.slice(0, SERVICES_MAX).map((each) => (
              <Service key={`${each.service.PeerName}/${each.service.Name}`} {...{ datacenter, failures }} {...each} />
            ))}
          </ul>
        </Card>
      )}
      {(!isFailing || !isKnown || !isComplete || isStale) && (
        <Card title={texts.servicesAndNodes} icon={HeartPulse}>
          {servicesState === 'loading' && <Loading />}
          {isQuiet && isComplete && <Status health="passing">{texts.noneFailing}</Status>}
          {isQuiet && !isComplete && <p>{texts.noneVisible}</p>}
          {isKnown && isStale && <Unchecked>{texts.stale}</Unchecked>}
          <ReadFailure live={problem} />
          {isKnown && !isComplete && <Unchecked isDenied>{texts.hidden}</Unchecked>}
        </Card>
      )}
    </>
  )
}

function FailingNode({
  datacenter,
  failures,
  own,
  services,
}: Props & { own: FailingCheck[]; services: FailingService[] }) {
  const texts = useTexts()
  const catalog = usePartTexts()
  const { Node, PeerName } = own[0]!
  const causes = causesOf(own)
  const affected = services.filter(({ checks }) => checks.includes(own[0]!)).map(({ service }) => service.Name)
  const more = affected.length > AFFECTED_MAX ? texts.andMore(affected.length - AFFECTED_MAX) : ''
  return (
    <li class="overview-failure">
      <div class="catalog-heading">
        <ConditionStatus condition={conditionOf(own)} isNode compact />
        <a class="overview-name" href={nodeLink(datacenter, Node, PeerName)}>
          {Node}
        </a>
        {conditionOf(own) === 'unreachable' && <Badge tone="critical">{catalog.unreachable}</Badge>}
        <PeerBadge peer={PeerName} />
        <Since onset={failures.onset(causes)} />
      </div>
      {causes.slice(0, CHECKS_MAX).map((check) => (
        <div key={check.CheckID} class="overview-check">
          {check.Name || check.CheckID} <Output check={check} />
        </div>
      ))}
      {affected.length > 0 && (
        <p class="quiet small">{texts.affects(affected.slice(0, AFFECTED_MAX).join(texts.separator) + more)}</p>
      )}
    </li>
  )
}

function Service({ datacenter, failures, service, checks }: Props & FailingService) {
  const texts = useTexts()
  const { Name, PeerName, InstanceHealth } = service
  const worstFirst = checks.toSorted((a, b) => Number(b.Status === 'critical') - Number(a.Status === 'critical'))
  return (
    <li class="overview-failure">
      <div class="catalog-heading">
        <AvailabilityStatus availability={availabilityOrStarting(service)} />
        <a class="overview-name" href={serviceLink(datacenter, Name, PeerName)}>
          {Name}
        </a>
        {InstanceHealth && service.InstanceCount > 0 && <HealthyCount counts={InstanceHealth} />}
        <MaintenanceBadge counts={InstanceHealth} />
        <PeerBadge peer={PeerName} />
        <Since onset={failures.onset(checks)} />
      </div>
      {worstFirst.slice(0, CHECKS_MAX).map((check) => (
        <div key={`${check.Node}\0${check.CheckID}`} class="overview-check">
          <a href={checkLink(datacenter, check)} title={check.Name}>
            {check.ServiceID ? `${check.ServiceID} ${texts.onNode(check.Node)}` : check.Node}
          </a>{' '}
          {conditionOf([check]) === 'unreachable' ? texts.nodeUnreachable : <Output check={check} />}
        </div>
      ))}
      {checks.length > CHECKS_MAX && <p class="quiet small">{texts.moreChecks(checks.length - CHECKS_MAX)}</p>}
    </li>
  )
}

/** The start of a check's output. Its page has all of it. */
function Output({ check: { Output: output, Name } }: { check: FailingCheck }) {
  return <code title={output}>{output || Name}</code>
}
