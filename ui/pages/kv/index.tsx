/** The KV pages: a folder, a key, and the form for a new key. */
import type { Route } from '../../router.ts'
import { CreatePage } from './create.tsx'
import { FolderPage } from './folder.tsx'
import { KeyPage } from './key.tsx'
import { targetOf } from './paths.ts'

const PAGES = { folder: FolderPage, key: KeyPage, create: CreatePage }

export default function Kv({ route: { datacenter, path } }: { route: Route }) {
  const { page, name } = targetOf(path)
  const Page = PAGES[page]
  return <Page key={JSON.stringify([datacenter, name])} datacenter={datacenter} name={name} />
}
