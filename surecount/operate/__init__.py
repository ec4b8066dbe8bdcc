"""Change and watch a pipeline: its jobs, its numbers and its health.

It may import every part but ``cli``. Read lifecycle/life.py first. Each package imports only those above it:

    doctor      checks for hazards
    lifecycle   submit, stop, upgrade, backup and recovery
    amend       recount, void and close
    rebuild     the next generation, and the switch to it
    deploy      choose and order the steps of a change
    remove      delete all that a pipeline has made
    monitor     metrics, alert rules and dashboards
    chaos       faults on a temporary stack
"""
