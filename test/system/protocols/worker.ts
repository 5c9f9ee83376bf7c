/** A worker process that runs seeds with the protocol adapters. */
import { serve } from '../../simulation/serve.ts'
import { runProtocolSeed } from './run.ts'

serve((seed) => runProtocolSeed(seed))
