/** `npm run counts:accept`: makes the present counts the budgets. */
import { measure, printTotals, writeBudgets } from './budgets.ts'

const measured = await measure()
writeBudgets(measured)
printTotals(measured)
