/** `intentions`, `intentions/create` and `intentions/ID`. */
import { Plus } from 'lucide-preact'
import { Button, PageHeader } from '../../components/kit/index.ts'
import { linkTo, type Route } from '../../router.ts'
import { useMayCreate } from '../config/primary.tsx'
import { CREATE, IntentionForm } from './form.tsx'
import { IntentionList, useIntentions } from './list.tsx'
import { useTexts } from './texts.ts'

export default function Intentions({ route }: { route: Route }) {
  const texts = useTexts()
  const id = route.path.slice(1).join('/')
  if (id === '') return <All datacenter={route.datacenter} />
  const crumbs = [{ label: texts.title, href: linkTo(route.datacenter, ['intentions']) }]
  return (
    <IntentionForm
      route={route}
      id={id}
      listPath={['intentions']}
      header={(title) => <PageHeader title={title} crumbs={crumbs} />}
    />
  )
}

function All({ datacenter }: { datacenter: string }) {
  const texts = useTexts()
  const live = useIntentions(datacenter)
  const destinations = (live.value ?? []).map(({ DestinationName }) => DestinationName)
  const mayCreate = useMayCreate(datacenter, ['intention'], destinations)
  const linkOf = (id: string) => linkTo(datacenter, ['intentions', id])
  return (
    <>
      <PageHeader
        title={texts.title}
        description={texts.intro}
        actions={
          mayCreate && (
            <Button kind="primary" icon={Plus} href={linkOf(CREATE)}>
              {texts.create}
            </Button>
          )
        }
      />
      <IntentionList live={live} linkOf={linkOf} />
    </>
  )
}
