/** `routing-config/NAME`: the routing graph of a name that need not be a registered service. */
import { Badge, PageHeader } from '../../components/kit/index.ts'
import { linkTo, type Route } from '../../router.ts'
import Routing from './routing.tsx'
import { useTexts } from './texts.ts'

export default function RoutingConfig({ route }: { route: Route }) {
  const texts = useTexts()
  const name = route.path.slice(1).join('/')
  return (
    <>
      <PageHeader
        title={name}
        crumbs={[{ label: texts.services, href: linkTo(route.datacenter, ['services']) }]}
        badges={<Badge>{texts.routing.title}</Badge>}
      />
      <Routing route={route} name={name} />
    </>
  )
}
