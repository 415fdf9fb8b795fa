name: Feature request
description: What you cannot do today
labels: [enhancement]
body:
  - type: textarea
    id: need
    attributes:
      label: What you want to do, and what stands in the way
    validations:
      required: true
  - type: textarea
    id: idea
    attributes:
      label: How it could be, if you have an idea
      description: For example, a setting, a command or a documentation page
