/** `peers`, and `peers/NAME` with its tabs. */
import { Network } from 'lucide-preact'
import { Button, Empty, PageHeader } from '../../components/kit/index.ts'
import { linkTo, type Route } from '../../router.ts'
import { settings } from '../../settings.ts'
import { PeerList } from './list.tsx'
import { Peer } from './peer.tsx'
import { useTexts } from './texts.ts'

export default function Peers({ route }: { route: Route }) {
  const texts = useTexts()
  const [, name = '', tab = ''] = route.path
  const { datacenter } = settings
  if (route.datacenter === datacenter) return name === '' ? <PeerList /> : <Peer key={name} name={name} tab={tab} />
  // The peering endpoints ignore `dc`, so this page would show and change the peers of the wrong datacenter.
  return (
    <>
      <PageHeader title={texts.title} />
      <Empty
        icon={Network}
        title={texts.otherDatacenter(datacenter)}
        actions={<Button href={linkTo(datacenter, ['peers'])}>{texts.show(datacenter)}</Button>}
      >
        {texts.otherDatacenterHelp}
      </Empty>
    </>
  )
}
