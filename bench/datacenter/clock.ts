/** The monotonic clock that all processes of the machine share. */
export const clockMs = () => Number(process.hrtime.bigint()) / 1e6
