/** `?if-node` keeps a write that is meant for one agent from acting on another behind the same load balancer. */
import { quoteGo } from '../../../../base/go/quote.ts'
import { fold } from '../../../../base/text/text.ts'
import { HttpError } from '../../framework/errors.ts'
import type { Exchange } from '../../framework/exchange.ts'

export function refuseOtherNode({ params, backend }: Exchange): void {
  const wanted = params.get('if-node')
  if (params.has('if-node') && fold(wanted) !== fold(backend.self.nodeName))
    throw new HttpError(
      409,
      `This request has reached another agent than that of ${quoteGo(wanted)}: try again, or use that agent's own address`,
    )
}
