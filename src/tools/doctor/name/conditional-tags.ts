/** The conditional tags of this agent's instances of the service that a name asks for. */
import { ApiError, type Consul, type DnsExplanation } from '../../../api/index.ts'
import { messageOf } from '../../../base/message-of.ts'
import { escapeControls } from '../../../base/text/controls.ts'
import { fold } from '../../../base/text/text.ts'
import { type Finding, oneLine, type Unchecked } from '../finding.ts'
import { isLocalService } from './scope.ts'

export async function checkConditionalTags(
  consul: Consul,
  { Lookup, Agent }: DnsExplanation,
  signal: AbortSignal,
): Promise<{ Findings: Finding[]; Unchecked: Unchecked[] }> {
  const nothing = { Findings: [], Unchecked: [] }
  if (!isLocalService(Lookup, Agent)) return nothing
  try {
    const Findings = (await consul.agent.conditionalTags({ signal }))
      .filter(({ ServiceName }) => fold(ServiceName) === fold(Lookup.Target))
      .filter(({ Tag }) => Lookup.Tag === '' || fold(Tag) === fold(Lookup.Tag))
      .map(
        ({ ServiceID, Tag, Present, Type, Output }): Finding => ({
          Severity: 'info',
          Check: 'conditional-tag',
          Summary: escapeControls(
            `${ServiceID} on this agent ${Present ? 'has' : 'lacks'} the conditional tag ${Tag}.`,
          ),
          Evidence: [
            escapeControls(`Its ${Type} probe ${Output.trim() ? `says: ${oneLine(Output)}` : 'has no output'}`),
          ],
          Manual: 'guides/services.md#let-a-tag-follow-a-probe',
        }),
      )
    return { Findings, Unchecked: [] }
  } catch (error) {
    // Consul and earlier releases have no conditional tags.
    if (error instanceof ApiError && error.status === 404) return nothing
    return { Findings: [], Unchecked: [{ Subject: 'conditional tags', Reason: messageOf(error) }] }
  }
}
