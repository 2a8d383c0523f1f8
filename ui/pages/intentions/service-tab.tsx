/** The Intentions tab of a service: `services/NAME/intentions`, with `create` and `ID` below it. */
import { Plus } from 'lucide-preact'
import type { Intention } from '../../../src/api/index.ts'
import { Button } from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { linkTo } from '../../router.ts'
import { useMayCreate } from '../config/primary.tsx'
import type { ServiceTabProps } from '../mesh/service-tabs.ts'
import { CREATE, IntentionForm } from './form.tsx'
import { IntentionList } from './list.tsx'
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
  // A terminating gateway enforces the intentions of the services behind it.
  const isGateway = kind === 'terminating-gateway'
  const path = isGateway ? `/v1/internal/ui/gateway-intentions/${encodeURIComponent(name)}` : '/v1/connect/intentions'
  const live = useLive<Intention[]>(`${path}?dc=${encodeURIComponent(datacenter)}`)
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
      live={live}
      service={isGateway ? undefined : name}
      linkOf={(id) => linkTo(datacenter, ['services', name, 'intentions', id])}
      action={create}
    />
  )
}
