/** The Intentions tab of a service: `services/NAME/intentions`, with `create` and `ID` below it. */
import { Plus } from 'lucide-preact'
import { useMemo } from 'preact/hooks'
import type { GatewayServiceRow } from '../../../src/api/index.ts'
import { Button } from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { linkTo } from '../../router.ts'
import type { ServiceTabProps } from '../catalog/service-props.ts'
import { useMayCreate } from '../config/primary.tsx'
import { CREATE, IntentionForm } from './form.tsx'
import { IntentionList, useIntentions } from './list.tsx'
import { useTexts } from './texts.ts'

export default function IntentionsTab(props: ServiceTabProps) {
  const { route, name, kind, rest } = props
  const id = rest.join('/')
  if (id === '') return <List {...props} />
  return (
    <IntentionForm
      route={route}
      id={id}
      listPath={['services', name, 'intentions']}
      destination={kind === '' ? name : undefined}
      header={(title) => <h2>{title}</h2>}
    />
  )
}

function List({ route: { datacenter }, name, kind }: ServiceTabProps) {
  const texts = useTexts()
  const live = useIntentions(datacenter)
  // A terminating gateway enforces the intentions of the services behind it. From Consul's servers, the endpoint that
  // lists these returns only the first of those without an ID.
  const isGateway = kind === 'terminating-gateway'
  const url = `/v1/catalog/gateway-services/${encodeURIComponent(name)}?dc=${encodeURIComponent(datacenter)}`
  const linked = useLive<GatewayServiceRow[] | null>(isGateway ? url : undefined)
  const destinations = useMemo(() => (linked.value ?? []).map(({ Service }) => Service.Name), [linked.value])
  const mayCreate = useMayCreate(datacenter, ['intention'], [name])
  // Other gateways only ever are sources.
  const preset = { source: kind === '' || isGateway ? undefined : name }
  const create = mayCreate && (
    <Button kind="primary" icon={Plus} href={linkTo(datacenter, ['services', name, 'intentions', CREATE], preset)}>
      {texts.create}
    </Button>
  )
  return (
    <IntentionList
      live={isGateway && linked.value === undefined ? { ...linked, value: undefined } : live}
      {...(isGateway ? { destinations } : { service: name })}
      linkOf={(id) => linkTo(datacenter, ['services', name, 'intentions', id])}
      action={create}
    />
  )
}
