apiVersion: v2
name: dapr_scheduler
description: Stores and triggers jobs, actor reminders and workflows
type: application
version: 1.18.2
appVersion: 1.18.2
