/** The button that leads from a service or a node to its history. */
import { History } from 'lucide-preact'
import { Icon } from '../../components/kit/index.ts'
import { linkTo } from '../../router.ts'
import { useHistoryTexts } from './texts.ts'

type Subject = { service?: string; node?: string; peer?: string | undefined }

export function HistoryLink({ datacenter, ...subject }: Subject & { datacenter: string }) {
  return (
    <a class="button" href={linkTo(datacenter, ['history'], subject)}>
      <Icon of={History} />
      {useHistoryTexts().title}
    </a>
  )
}
