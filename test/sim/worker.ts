/** A worker process that runs seeds of the Raft simulator. */

import { serve } from '../simulation/serve.ts'
import { runSeed } from './run.ts'

serve((seed) => runSeed(seed))
