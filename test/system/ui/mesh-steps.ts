/** Steps that the browser tests of intentions and config entries share. */
import type { Page } from 'playwright-core'
import { button, save } from './acl-steps.ts'
import type { SecuredUi } from './secured.ts'

export { button, save }

/** Answers the open confirmation. */
export const answer = (page: Page, name: string): Promise<void> => button(page.getByRole('dialog'), name).click()

/** Makes a concurrent change at the worst moment: after the page has sent its next write, and before that arrives. */
export async function beforeNextWrite(page: Page, change: () => Promise<unknown>): Promise<void> {
  let isDone = false
  await page.route('**/v1/config**', async (route) => {
    if (route.request().method() !== 'GET' && !isDone) {
      isDone = true
      await change()
    }
    await route.continue()
  })
}

export function setSources(ui: SecuredUi, Name: string, Sources: readonly object[], fields = {}): Promise<unknown> {
  return ui.must('PUT', '/v1/config', { Kind: 'service-intentions', Name, Sources, ...fields })
}

/** The stored sources of a destination, such as "west/api deny", sorted. */
export async function sourcesOf(ui: SecuredUi, destination: string): Promise<string[]> {
  const all = await ui.must<Record<string, string | undefined>[]>('GET', '/v1/connect/intentions')
  return all
    .filter(({ DestinationName }) => DestinationName === destination)
    .map(({ SourcePeer, SourceName, Action = 'L7' }) => `${SourcePeer ? `${SourcePeer}/` : ''}${SourceName} ${Action}`)
    .sort()
}
