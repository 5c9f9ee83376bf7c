/** Loaded into a node's process before its program. The parent process sets the offset of the wall clock over IPC. */
import process from 'node:process'

const trueNow = Date.now
let aheadMs = 0
Date.now = () => trueNow() + aheadMs
process.on('message', (message) => {
  if (typeof message?.clockAheadMs === 'number') aheadMs = message.clockAheadMs
})
// The listener alone must not keep the process alive.
process.channel?.unref()
