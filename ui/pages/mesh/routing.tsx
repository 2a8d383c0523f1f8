/**
 * The Routing tab of a service: its discovery chain as a graph. The graph is made of nested lists, so screen readers
 * get its structure, and a narrow screen shows it as an indented tree.
 */
import { CornerDownRight, Crosshair, Network, Plus, Route as RouteIcon, Split } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import type { DiscoveryChain } from '../../../src/api/index.ts'
import { Badge, Button, Facts, Icon, type IconType, LiveValue, MoreFields, Notice } from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { linkTo } from '../../router.ts'
import { serviceLink } from '../catalog/links.ts'
import type { ServiceTabProps } from '../catalog/service-props.ts'
import { writeAccess } from '../config/kinds.ts'
import { useMayWrite } from '../config/primary.tsx'
import {
  type Resolver,
  type Router,
  routingTree,
  type Settings,
  type Splitter,
  type Step,
  type Target,
} from './chain.ts'
import { Conditions } from './conditions.tsx'
import { useTexts } from './texts.ts'

export default function Routing({ route: { datacenter }, name }: Pick<ServiceTabProps, 'route' | 'name'>) {
  const texts = useTexts()
  const live = useLive<{ Chain: DiscoveryChain }>(
    `/v1/discovery-chain/${encodeURIComponent(name)}?dc=${encodeURIComponent(datacenter)}`,
  )
  return (
    <LiveValue live={live}>
      {({ Chain }) => {
        const addresses = [...(Chain.AutoVirtualIPs ?? []), ...(Chain.ManualVirtualIPs ?? [])]
        return (
          <>
            <div class="routing-summary">
              <Facts
                inline
                facts={[
                  [texts.protocol, Chain.Protocol],
                  [texts.routing.virtualIps, addresses.join(', ')],
                ]}
              />
              <AddButtons datacenter={datacenter} chain={Chain} />
            </div>
            {Chain.Default && <Notice>{texts.routing.isDefault}</Notice>}
            <section class="routing" aria-label={texts.routing.label(name)}>
              <StepView datacenter={datacenter} step={routingTree(Chain)} />
            </section>
          </>
        )
      }}
    </LiveValue>
  )
}

/** Offers the steps that the chain lacks. Routers and splitters need a protocol with requests. */
function AddButtons({ datacenter, chain }: { datacenter: string; chain: DiscoveryChain }) {
  const texts = useTexts().routing
  const name = chain.ServiceName
  if (!useMayWrite(writeAccess({ kind: 'service-resolver', name }))) return null
  const types = Object.values(chain.Nodes ?? {}).flatMap(({ Type, Resolver }) => (Resolver?.Default ? [] : Type))
  const offered = chain.Protocol === 'tcp' ? (['resolver'] as const) : (['router', 'splitter', 'resolver'] as const)
  return (
    <div class="actions">
      {offered
        .filter((type) => !types.includes(type))
        .map((type) => (
          <Button
            key={type}
            small
            icon={Plus}
            href={linkTo(datacenter, ['config', 'new'], { kind: `service-${type}`, name })}
          >
            {texts.add[`service-${type}`]}
          </Button>
        ))}
    </div>
  )
}

interface StepProps<T> {
  datacenter: string
  step: T
}

function StepView({ datacenter, step }: StepProps<Step>) {
  if (step.type === 'router') return <RouterView datacenter={datacenter} step={step} />
  if (step.type === 'splitter') return <SplitterView datacenter={datacenter} step={step} />
  return <ResolverView datacenter={datacenter} step={step} />
}

/** The type of a step, as a link to its config entry if it has one. */
function Caption({ icon, href, children }: { icon: IconType; href: string | undefined; children: ComponentChildren }) {
  const Tag = href === undefined ? 'span' : 'a'
  return (
    <Tag class="routing-caption" href={href}>
      <Icon of={icon} />
      <span>{children}</span>
    </Tag>
  )
}

const entryOf = (datacenter: string, type: Step['type'], name: string) =>
  linkTo(datacenter, ['config', `service-${type}`, name])

function RouterView({ datacenter, step: { service, routes } }: StepProps<Router>) {
  const texts = useTexts().routing
  return (
    <div class="routing-router">
      <div class="routing-node card">
        <Caption icon={RouteIcon} href={entryOf(datacenter, 'router', service)}>
          {texts.router} {service}
        </Caption>
        <span class="quiet small">{texts.routerHelp}</span>
      </div>
      <ol class="routing-branches">
        {routes.map(({ match, settings, next }, at) => (
          <li key={at} class="routing-route">
            <div class="routing-node card">
              <span class="routing-caption">{match ? texts.route(at + 1) : texts.otherwise}</span>
              {match && <Conditions match={match} />}
              <Details {...settings} />
            </div>
            <div class="routing-next">
              <StepView datacenter={datacenter} step={next} />
            </div>
          </li>
        ))}
      </ol>
    </div>
  )
}

function SplitterView({ datacenter, step: { service, splits } }: StepProps<Splitter>) {
  const texts = useTexts().routing
  return (
    <div class="routing-splitter">
      <div class="routing-node card">
        <Caption icon={Split} href={entryOf(datacenter, 'splitter', service)}>
          {texts.splitter} {service}
        </Caption>
        <div class="routing-weights" aria-hidden="true">
          {splits.map(({ weight }, at) => weight > 0 && <i key={at} style={{ flexGrow: weight }} />)}
        </div>
      </div>
      <ul class="routing-branches">
        {splits.map(({ weight, settings, next }, at) => (
          <li key={at} class="routing-split">
            <strong class="routing-weight">{weight}%</strong>
            <StepView datacenter={datacenter} step={withSettings(next, settings)} />
          </li>
        ))}
      </ul>
    </div>
  )
}

/** A split has no box of its own, so its resolver's shows its settings. */
function withSettings(step: Step, { shown, more }: Settings): Step {
  if (step.type !== 'resolver') return step
  return { ...step, settings: { shown: { ...shown, ...step.settings.shown }, more: [...more, ...step.settings.more] } }
}

function ResolverView({ datacenter, step }: StepProps<Resolver>) {
  const texts = useTexts().routing
  const { target, redirectedFrom, hasEntry, failover } = step
  return (
    <div class="routing-node routing-target card">
      {redirectedFrom !== undefined && (
        <Caption icon={CornerDownRight} href={entryOf(datacenter, 'resolver', redirectedFrom)}>
          {texts.redirect(redirectedFrom)}
        </Caption>
      )}
      <div class="routing-target-name">
        <TargetName datacenter={datacenter} target={target} />
        {hasEntry && (
          <Caption icon={Crosshair} href={entryOf(datacenter, 'resolver', target.service)}>
            {texts.resolver}
            <span class="unseen"> {target.service}</span>
          </Caption>
        )}
      </div>
      {target.filter && <code>{target.filter}</code>}
      <Details {...step.settings} />
      {failover.length > 0 && (
        <div class="routing-failover">
          <span class="routing-caption">{texts.failover}</span>
          <ol>
            {failover.map((each, at) => (
              <li key={at}>
                <TargetName datacenter={datacenter} target={each} />
              </li>
            ))}
          </ol>
        </div>
      )}
    </div>
  )
}

function TargetName({ datacenter, target }: { datacenter: string; target: Target }) {
  const texts = useTexts()
  return (
    <span class="cluster">
      <a class="routing-service" href={serviceLink(target.datacenter || datacenter, target.service, target.peer)}>
        {target.service}
      </a>{' '}
      {target.subset && <Badge tone="accent">{texts.routing.subset(target.subset)}</Badge>}{' '}
      {target.datacenter && <Badge>{texts.routing.datacenter(target.datacenter)}</Badge>}{' '}
      {target.peer && <Badge icon={Network}>{texts.peer(target.peer)}</Badge>}
    </span>
  )
}

function Details({ shown, more }: Settings) {
  const texts = useTexts().routing
  const facts = Object.entries(shown).flatMap(([key, value]) => {
    const name = texts[key as keyof Settings['shown']]
    return !value ? [] : value === true ? name : `${name} ${value}`
  })
  return (
    <>
      {facts.length > 0 && <p class="quiet small">{facts.join(' · ')}</p>}
      <MoreFields names={more} />
    </>
  )
}
